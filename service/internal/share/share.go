// Package share divides the pools of a server among its principals.
//
// Up to its limit, a pool serves all callers alike, so a lone principal gets all of it. Beyond the
// limit, the pool has a reserve of one more eighth. A principal may use the reserve while it holds at
// most four times the rest of the reserve. So the principal that has filled the pool gets none of it,
// and each other one leaves room for the next.
//
// The principal "" stands for all callers without a name, and has no right to the reserve.
package share

import (
	"cmp"
	"fmt"
	"slices"
)

// Reserve returns the size of the reserve of a pool.
func Reserve(limit int) int { return (limit + 7) / 8 }

// InReserve reports whether a principal may use the reserve. held and total include its request.
func InReserve(principal string, held, total, limit int) bool {
	free := Reserve(limit) - max(0, total-limit)
	return principal != "" && held <= 4*free
}

// Fits reports whether a request is within the limit, or may use the reserve.
func Fits(principal string, held, total, limit int) bool {
	return total <= limit || InReserve(principal, held, total, limit)
}

// Crowded reports whether a pool is used to 80 % or more.
func Crowded(total, limit int) bool { return total > 0 && 5*int64(total) >= 4*int64(limit) }

// A Ledger has the amount that each principal holds. It has no zeros. The nil Ledger is empty.
type Ledger map[string]int

// Add adds n, which may be negative.
func (l *Ledger) Add(principal string, n int) {
	if *l == nil {
		*l = Ledger{}
	}
	(*l)[principal] += n
	if (*l)[principal] == 0 {
		delete(*l, principal)
	}
}

// Largest names the principal that holds most, for a warning. It returns "" if no principal holds anything.
func (l Ledger) Largest() string {
	largest, most, total := "", 0, 0
	for principal, n := range l {
		total += n
		if principal != "" && (n > most || n == most && principal < largest) {
			largest, most = principal, n
		}
	}
	if most == 0 {
		return ""
	}
	return fmt.Sprintf(" (%s has %d %% of that)", largest, 100*int64(most)/int64(total))
}

// Evict chooses up to n items to give up. Each is the oldest item of the owner that then holds most.
// held has the number of items of each owner, which includes those that must stay. Evict changes it.
func Evict[Item any, Owner comparable](oldestFirst []Item, ownerOf func(Item) Owner, held map[Owner]int, n int) []Item {
	type rank struct{ held, index int }
	ranks := make([]rank, len(oldestFirst))
	for i, item := range oldestFirst {
		owner := ownerOf(item)
		ranks[i] = rank{held[owner], i}
		held[owner]--
	}
	slices.SortFunc(ranks, func(a, b rank) int { return cmp.Or(b.held-a.held, a.index-b.index) })
	chosen := make([]Item, min(n, len(ranks)))
	for i := range chosen {
		chosen[i] = oldestFirst[ranks[i].index]
	}
	return chosen
}
