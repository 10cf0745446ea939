package main

import (
	"encoding/binary"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
)

// The log of dm-log-writes has a header, and then entries. Each takes a sector, and the data of a write follows it.
// The kernel logs a write only when a flush has made it durable, but a mark at once. So at a mark, the image lacks
// all that a device may still have had in its cache.
const (
	sectorSize  = 512
	logMagic    = 0x6a736677736872
	discardFlag = 1 << 2
	markFlag    = 1 << 3
)

type logHeader struct{ Magic, Version, Entries uint64 }

type entryHeader struct{ Sector, Sectors, Flags, MarkSize uint64 }

// step is a write, or the mark of a round.
type step struct {
	off   int64
	data  *io.SectionReader // nil for a mark
	round int
}

// replay writes the log to the image, and runs the command check at some points. Half of them are marks.
// The others lie between any two writes.
func replay(logPath, imagePath string, states int, check []string) error {
	log, err := os.Open(logPath)
	if err != nil {
		return err
	}
	defer log.Close()
	steps, err := readSteps(log)
	if err != nil {
		return fmt.Errorf("%s: %w", logPath, err)
	}
	image, err := os.OpenFile(imagePath, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer image.Close()

	chosen := choose(steps, states)
	round, bad := 0, 0
	for i, s := range steps {
		if s.data == nil {
			round = s.round
		} else if _, err := io.Copy(io.NewOffsetWriter(image, s.off), s.data); err != nil {
			return err
		}
		if !chosen[i] {
			continue
		}
		cmd := exec.Command(check[0], check[1:]...)
		cmd.Args = append(cmd.Args, strconv.Itoa(round))
		if out, err := cmd.CombinedOutput(); err != nil {
			bad++
			fmt.Printf("step %d, after round %d: %v: %.1000s\n", i, round, err, out)
		}
	}
	summary := fmt.Sprintf("%d of %d states are bad, in %d steps and %d rounds", bad, len(chosen), len(steps), round)
	if bad > 0 || round == 0 || len(chosen) < states {
		return fmt.Errorf("%s; want %d good states", summary, states)
	}
	fmt.Println(summary)
	return nil
}

// choose returns the steps after which the power fails.
func choose(steps []step, states int) map[int]bool {
	chosen := map[int]bool{}
	order := rand.New(rand.NewPCG(1, 1)).Perm(len(steps))
	for _, i := range order {
		if steps[i].data == nil && len(chosen) < states/2 {
			chosen[i] = true
		}
	}
	for _, i := range order {
		if len(chosen) < states {
			chosen[i] = true
		}
	}
	return chosen
}

func readSteps(log *os.File) (steps []step, err error) {
	sector := make([]byte, sectorSize)
	if _, err := log.ReadAt(sector, 0); err != nil {
		return nil, err
	}
	var header logHeader
	if _, err := binary.Decode(sector, binary.LittleEndian, &header); err != nil {
		return nil, err
	}
	if header.Magic != logMagic {
		return nil, fmt.Errorf("magic %#x, want %#x", header.Magic, uint64(logMagic))
	}
	off := int64(sectorSize)
	for range header.Entries {
		if _, err := log.ReadAt(sector, off); err != nil {
			return nil, err
		}
		off += sectorSize
		var entry entryHeader
		n, err := binary.Decode(sector, binary.LittleEndian, &entry)
		if err != nil {
			return nil, err
		}
		switch {
		case entry.Flags&markFlag != 0:
			if round, err := strconv.Atoi(string(sector[n:][:entry.MarkSize])); err == nil { // the kernel adds a mark of its own
				steps = append(steps, step{round: round})
			}
		case entry.Flags&discardFlag == 0 && entry.Sectors > 0: // a device may ignore a discard
			size := int64(entry.Sectors) * sectorSize
			steps = append(steps, step{off: int64(entry.Sector) * sectorSize, data: io.NewSectionReader(log, off, size)})
			off += size
		}
	}
	return steps, nil
}
