package kafka

import (
	"encoding/binary"

	"github.com/tidemark/tidemark/service/internal/engine"
	"github.com/tidemark/tidemark/service/internal/kafka/wire"
)

const (
	fewElements = 16  // of a request, before the client has proved a principal
	elementCost = 512 // bytes that a decoded element and its part of the answer take; a rough upper bound
)

// maxElements returns the limit for all arrays and tagged fields of a request together. A request
// can name all partitions, even if each has its own topic.
func maxElements(partitionLimit int) int {
	return 2*max(partitionLimit, engine.DefaultPartitionLimit) + fewElements
}

// shape steps over one field of a request. It knows only as much as it needs to find each array.
//
// Package kmsg allocates an array from its length, and checks only that the input has one byte for
// each element. So without this count, 4 MiB of input could take over 400 MiB.
type shape func(*walker)

// The shapes of the fields that have one size.
var (
	i8   = fixed(1)
	i16  = fixed(2)
	i32  = fixed(4)
	i64  = fixed(8)
	uuid = fixed(16)
)

// walker is a position in a request.
type walker struct {
	rest     []byte
	version  int16
	flexible bool // lengths are varints, and objects end in tagged fields (KIP-482)
	limit    int  // of elements

	elements  int
	textBytes int  // the decoder copies strings
	cut       bool // a field goes beyond the end
}

func (w *walker) take(size int) []byte {
	if size > len(w.rest) {
		w.rest = nil
		w.cut = true
		return nil
	}
	taken := w.rest[:size]
	w.rest = w.rest[size:]
	return taken
}

func (w *walker) uvarint() int {
	v, size := binary.Uvarint(w.rest)
	if size <= 0 || v > wire.MaxProduce {
		w.rest = nil
		w.cut = true
		return 0
	}
	w.rest = w.rest[size:]
	return int(v)
}

// length reads the length of an array or of bytes. Null counts as empty.
func (w *walker) length() int {
	if w.flexible {
		return max(w.uvarint()-1, 0)
	}
	b := w.take(4)
	if w.cut {
		return 0
	}
	return max(int(int32(binary.BigEndian.Uint32(b))), 0)
}

func (w *walker) textLength() int {
	if w.flexible {
		return w.length()
	}
	b := w.take(2)
	if w.cut {
		return 0
	}
	return max(int(int16(binary.BigEndian.Uint16(b))), 0)
}

// repeat counts n elements, and steps over them.
func (w *walker) repeat(n int, element shape) {
	w.elements += min(n, w.limit+1)
	for ; n > 0 && !w.cut && w.elements <= w.limit; n-- {
		element(w)
	}
}

func (w *walker) tags() {
	if w.flexible {
		w.repeat(w.uvarint(), tag)
	}
}

// tag counts its bytes as elements, because the value may have tagged fields of its own.
func tag(w *walker) {
	w.uvarint() // its number
	value := w.take(w.uvarint())
	w.elements += len(value) / 2
}

func text(w *walker) {
	value := w.take(w.textLength())
	w.textBytes += len(value)
}

func blob(w *walker) { w.take(w.length()) }

// fixed is any number of integers and booleans that take size bytes together.
func fixed(size int) shape {
	return func(w *walker) { w.take(size) }
}

func array(element shape) shape {
	return func(w *walker) { w.repeat(w.length(), element) }
}

// objects is an array of objects.
func objects(fields ...shape) shape { return array(object(fields...)) }

func object(fields ...shape) shape {
	return func(w *walker) {
		for _, field := range fields {
			field(w)
		}
		w.tags()
	}
}

// since is a field that exists from a version on.
func since(version int16, field shape) shape {
	return func(w *walker) {
		if w.version >= version {
			field(w)
		}
	}
}

// until is a field that exists up to and including a version.
func until(version int16, field shape) shape {
	return func(w *walker) {
		if w.version <= version {
			field(w)
		}
	}
}
