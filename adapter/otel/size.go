package otel

import (
	"fmt"
	"math/big"
	"regexp"
	"strings"
)

// ByteSize is a number of bytes. As text it may have a unit, as in "10GiB", "10Gi" or "500 MB".
type ByteSize int64

var units = map[string]int64{
	"": 1, "k": 1e3, "m": 1e6, "g": 1e9, "t": 1e12, "p": 1e15, "e": 1e18,
	"ki": 1 << 10, "mi": 1 << 20, "gi": 1 << 30, "ti": 1 << 40, "pi": 1 << 50, "ei": 1 << 60,
}

var (
	sizeForm    = regexp.MustCompile(`^\+?([0-9_.,]+)[\s\p{Zs}]*([kmgtpe]i?)?b?$`)
	decimalForm = regexp.MustCompile(`^([0-9]+(_[0-9]+)*(\.[0-9]*)?|\.[0-9]+)$`)
	groupedForm = regexp.MustCompile(`^[1-9][0-9]{0,2}(,[0-9]{3})+(\.[0-9]*)?$`)
)

// UnmarshalText implements [encoding.TextUnmarshaler]. It rounds down. It refuses a text with two meanings,
// such as "1,500GB" or "500.000".
func (s *ByteSize) UnmarshalText(text []byte) error {
	size, ok := parseSize(strings.ToLower(strings.TrimSpace(string(text))))
	if !ok {
		return fmt.Errorf("the size is %q, want a whole number of bytes, or a size such as 10GiB or 1.5GB, without a comma", text)
	}
	*s = ByteSize(size)
	return nil
}

// parseSize has the rules that walctl has for decimal sizes.
func parseSize(text string) (size int64, ok bool) {
	m := sizeForm.FindStringSubmatch(text)
	if m == nil {
		return 0, false
	}
	number, unit := m[1], units[m[2]]
	// A comma marks thousands only if it cannot mark decimals: bytes have none, and no number has two decimal marks.
	if groupedForm.MatchString(number) && (unit == 1 || strings.Count(number, ",")+strings.Count(number, ".") > 1) {
		number = strings.ReplaceAll(number, ",", "")
	}
	if !decimalForm.MatchString(number) {
		return 0, false
	}
	exact, _ := new(big.Rat).SetString("0" + strings.ReplaceAll(number, "_", ""))
	exact.Mul(exact, new(big.Rat).SetInt64(unit))
	whole := new(big.Int).Quo(exact.Num(), exact.Denom())
	_, decimals, _ := strings.Cut(number, ".")
	if unit == 1 && (!exact.IsInt() || len(decimals) == 3) { // 4.000 may be 4000
		return 0, false
	}
	return whole.Int64(), whole.IsInt64() && whole.Sign() == exact.Sign()
}
