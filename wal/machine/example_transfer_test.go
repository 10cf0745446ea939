package machine_test

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"maps"

	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
)

type accounts struct{ balances map[string]int }

func newAccounts() *accounts { return &accounts{balances: map[string]int{"ann": 100}} }

type transfer struct {
	From, To string
	Amount   int
}

func (a *accounts) Apply(_ wal.LSN, record []byte) error {
	var t transfer
	if err := json.Unmarshal(record, &t); err != nil {
		return err
	}
	if t.Amount < 0 || t.Amount > a.balances[t.From] {
		return fmt.Errorf("%s cannot pay %d", t.From, t.Amount) // nothing has changed
	}
	a.balances[t.From] -= t.Amount
	a.balances[t.To] += t.Amount
	return nil
}

func (a *accounts) Snapshot() func(io.Writer) error {
	balances := maps.Clone(a.balances)
	return func(w io.Writer) error { return json.NewEncoder(w).Encode(balances) }
}

func (a *accounts) Restore(r io.Reader) error { return json.NewDecoder(r).Decode(&a.balances) }

// A transfer is one record, so Apply accepts or rejects it whole. A batch is no transaction: its
// first record takes effect, although Apply rejects the second.
func Example_transfer() {
	m, err := machine.Open("bank", newAccounts, &machine.Options{Log: wal.Options{FS: wal.NewMemFS()}})
	if err != nil {
		log.Fatal(err)
	}
	defer m.Close()
	pay := []byte(`{"From": "ann", "To": "bob", "Amount": 70}`)
	fmt.Println(m.DoBatch(context.Background(), pay, pay))
	if err := m.View(func(a *accounts) { fmt.Println(a.balances) }); err != nil {
		log.Fatal(err)
	}
	// Output:
	// [<nil> ann cannot pay 70] <nil>
	// map[ann:30 bob:70]
}
