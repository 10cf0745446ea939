// Package human reads numbers, times and text in the forms that people type and editors save. Both
// commands use it. It refuses a form that has two meanings, and the error names the cause.
//
// [Forms] lists the forms. An error does not repeat the flag, but quotes the value.
package human

import (
	"errors"
	"fmt"
	"math"
	"math/big"
	"regexp"
	"strconv"
	"strings"
)

const (
	digits  = `[0-9]+(?:_[0-9]+)*`
	decimal = `(?:` + digits + `(?:\.[0-9]*)?|\.[0-9]+)`
)

var (
	wholeForm   = regexp.MustCompile(`^([+-]?` + digits + `)(?:\.00?)?$`) // 1.000 may be a thousand
	prefixForm  = regexp.MustCompile(`^[+-]?0[xXoObB][0-9a-fA-F_]+$`)
	decimalForm = regexp.MustCompile(`^` + decimal + `$`)
	groupedForm = regexp.MustCompile(`^[1-9][0-9]{0,2}(?:,[0-9]{3})+(?:\.[0-9]*)?$`)
	sizeForm    = regexp.MustCompile(`^\+?([0-9_.,]+)[\s\p{Zs}]*(\pL*)$`)
)

// whole returns the integer in text, or nil.
func whole(text string) *big.Int {
	var n *big.Int
	text = strings.TrimSpace(text)
	if m := wholeForm.FindStringSubmatch(text); m != nil {
		n, _ = new(big.Int).SetString(strings.ReplaceAll(m[1], "_", ""), 10)
	} else if prefixForm.MatchString(text) {
		n, _ = new(big.Int).SetString(text, 0)
	}
	return n
}

func between(text string, least, most *big.Int) (*big.Int, error) {
	switch n := whole(text); {
	case n == nil && strings.ContainsAny(text, ",."):
		return nil, fmt.Errorf("got %q, want one whole number, without a comma or a point", text)
	case n == nil:
		return nil, fmt.Errorf("got %q, want a whole number", text)
	case n.Cmp(least) < 0:
		return nil, fmt.Errorf("got %q, want at least %v", text, least)
	case n.Cmp(most) > 0:
		return nil, fmt.Errorf("got %q, want at most %v", text, most)
	default:
		return n, nil
	}
}

// Uint returns the integer in text, which must be from 0 to most. It is decimal, also with a leading
// zero. Only a prefix such as 0x names another base. An underscore may stand between digits.
func Uint(text string, most uint64) (uint64, error) {
	n, err := between(text, new(big.Int), new(big.Int).SetUint64(most))
	if err != nil {
		return 0, err
	}
	return n.Uint64(), nil
}

// Int is like [Uint], for an integer from least to most.
func Int(text string, least, most int64) (int64, error) {
	n, err := between(text, big.NewInt(least), big.NewInt(most))
	if err != nil {
		return 0, err
	}
	return n.Int64(), nil
}

// scale returns number times unit, exactly. number has the form of decimal.
func scale(number string, unit int64) *big.Rat {
	r, _ := new(big.Rat).SetString("0" + strings.ReplaceAll(number, "_", ""))
	return r.Mul(r, new(big.Rat).SetInt64(unit))
}

// floor rounds r down. It reports whether the result fits.
func floor(r *big.Rat) (int64, bool) {
	n := new(big.Int).Quo(r.Num(), r.Denom())
	return n.Int64(), n.IsInt64()
}

var errComma = errors.New("a comma may mark decimals or thousands: write 1.5 or 1500")

// Size returns the bytes of a size such as 4096, 10MB or 1.5GiB. k, M, G, T, P and E are powers of
// 1000, and Ki, Mi and so on are powers of 1024. Case does not matter. It rounds down.
func Size(text string) (int64, error) {
	if whole(text) != nil {
		return Int(text, 0, math.MaxInt64)
	}
	number, unit := "", int64(0)
	if m := sizeForm.FindStringSubmatch(strings.TrimSpace(text)); m != nil {
		number, unit = m[1], sizeUnit(m[2])
	}
	// Bytes have no decimals, and no number has two decimal marks.
	if groupedForm.MatchString(number) && (unit == 1 || strings.Count(number, ",")+strings.Count(number, ".") > 1) {
		number = strings.ReplaceAll(number, ",", "")
	}
	if strings.Contains(number, ",") {
		return 0, fmt.Errorf("got %q, but %w", text, errComma)
	} else if unit == 0 || !decimalForm.MatchString(number) {
		return 0, fmt.Errorf("got %q, want a size such as 4096, 10MB or 1GiB", text)
	}
	exact := scale(number, unit)
	_, decimals, _ := strings.Cut(number, ".")
	switch n, fits := floor(exact); {
	case !fits:
		return 0, fmt.Errorf("got %q, want a size below 8EiB", text)
	case unit == 1 && (!exact.IsInt() || len(decimals) == 3), n == 0 && exact.Sign() > 0: // 4.000 may be 4000
		return 0, fmt.Errorf("got %q, but a byte has no decimals: write a whole number, or a larger unit", text)
	default:
		return n, nil
	}
}

var perSecondForm = regexp.MustCompile(`(?i)\s*/\s*(?:s|sec|second)\s*$`)

// Rate returns the bytes a second of a rate such as 50MiB/s, or of a size.
func Rate(text string) (int64, error) {
	size := perSecondForm.ReplaceAllString(text, "")
	switch {
	case strings.Contains(size, "/"):
		return 0, fmt.Errorf("got %q, want bytes a second, such as 50MiB/s", text)
	case size != text && strings.HasSuffix(size, "b") && size != strings.ToLower(size):
		return 0, fmt.Errorf("got %q, but a small b may mean bits: write B for bytes", text)
	}
	return Size(size)
}

// sizeUnit returns the bytes of a unit, or 0.
func sizeUnit(name string) int64 {
	name = strings.TrimSuffix(strings.ToLower(name), "b")
	if name == "" {
		return 1
	}
	base := 1000.0
	if prefix, binary := strings.CutSuffix(name, "i"); binary {
		name, base = prefix, 1024
	}
	power := strings.Index("kmgtpe", name)
	if len(name) != 1 || power < 0 {
		return 0
	}
	return int64(math.Pow(base, float64(power+1))) // a float64 holds each of them exactly
}

// Percent returns the number in a text such as 5% or 2.5 %. It is from 0 to 100.
func Percent(text string) (float64, error) {
	number, found := strings.CutSuffix(strings.TrimSpace(text), "%")
	if strings.Contains(number, ",") {
		return 0, fmt.Errorf("got %q, want a point for decimals, not a comma", text)
	}
	number = strings.TrimSpace(number)
	p, err := strconv.ParseFloat(number, 64)
	if !found || !decimalForm.MatchString(number) || err != nil || p > 100 {
		return 0, fmt.Errorf("got %q, want a percentage from 0%% to 100%%", text)
	}
	return p, nil
}
