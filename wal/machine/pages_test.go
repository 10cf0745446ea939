package machine_test

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/tidemark/tidemark/internal/testkit/scale"
	"github.com/tidemark/tidemark/wal"
	"github.com/tidemark/tidemark/wal/machine"
	"github.com/tidemark/tidemark/wal/waltest"
)

type bankMachine struct {
	*machine.Machine[*bank, int64]
	store *bank
}

func openBank(d *waltest.Disk) (bankMachine, error) {
	store := &bank{fs: d, dir: "bank"}
	o := &machine.Options{Log: wal.Options{FS: d.FS(), SegmentSize: 64 << 10, Logger: quiet}, Reserve: 16 * pageSize}
	m, err := machine.OpenStore("bank/log", store, o)
	if err != nil {
		err = errors.Join(err, store.Close())
	}
	return bankMachine{m, store}, err
}

func (m bankMachine) Close() error { return errors.Join(m.Machine.Close(), m.store.Close()) }

// payee returns the account to which write n moves 1 from account 0. Later writes return to a page, in another sector.
func payee(n int) uint16 { return uint16((1+n%3)*accountsPerPage + n*67%accountsPerPage) }

func (m bankMachine) pay(n int) error {
	_, err := m.DoBatch(context.Background(), deposit(0, -1), deposit(payee(n), 1))
	return err
}

// work goes on after an error, so that a save follows a failed one.
func (m bankMachine) work(w *waltest.Writes) (err error) {
	for range 4 {
		err = errors.Join(err, w.Do(m.pay), m.Save(context.Background()))
	}
	return errors.Join(err, w.Do(m.pay))
}

func (m bankMachine) check(h waltest.History) (err error) {
	var got []int64
	viewErr := m.View(func(b *bank) {
		for i := range uint16(4) {
			page, _, readErr := b.pageOf(i * accountsPerPage)
			got = append(got, page.Balances[:]...)
			err = errors.Join(err, readErr)
		}
	})
	if err := errors.Join(err, viewErr); err != nil {
		return err
	}
	want := make([]int64, len(got))
	for _, n := range slices.Concat(h.Acked, h.Unsure) {
		if got[payee(n)] != 0 || slices.Contains(h.Acked, n) {
			want[0]--
			want[payee(n)]++
		}
	}
	for account := range want {
		if got[account] != want[account] {
			return fmt.Errorf("account %d has %d, want %d", account, got[account], want[account])
		}
	}
	return nil
}

func TestPagesSurviveCrashes(t *testing.T) {
	waltest.Run(t, waltest.Test[bankMachine]{
		Open: openBank, Work: bankMachine.work, Check: bankMachine.check,
		FailCalls: true, FillDisk: true, Kill: true, Resume: true,
		Sample: scale.Pick(t, 2, 20, 60, 0),
	})
}

// After a failed sync the pages can still be read, but no later sync makes them durable.
func TestPagesOfAFailedSyncAreWrittenAgain(t *testing.T) {
	for _, restart := range []bool{false, true} {
		d := waltest.New(512)
		m, err := openBank(d)
		require.NoError(t, err)
		require.NoError(t, m.pay(0))
		syncsPages := func(c waltest.Call) bool { return c.Op == waltest.Sync && filepath.Base(c.Name) == "pages" }
		d.Fail(waltest.Fault{Match: syncsPages})
		require.Error(t, m.Save(t.Context()))
		if restart {
			require.NoError(t, m.Close())
			m, err = openBank(d)
			require.NoError(t, err)
		}
		require.NoError(t, errors.Join(m.Save(t.Context()), m.Save(t.Context()), m.Close()))

		m, err = openBank(d.State().Oldest().Disk())
		require.NoError(t, err)
		require.NoError(t, errors.Join(m.check(waltest.History{Acked: []int{0}}), m.Close()))
	}
}

// The write of page 3 makes the file longer. A crash may end it anywhere on the way, also in a page that nobody has written.
func TestPagesFileMayEndWithinAPage(t *testing.T) {
	d := waltest.New(512)
	m, err := openBank(d)
	require.NoError(t, err)
	require.NoError(t, errors.Join(m.pay(2), m.Save(t.Context())))
	require.NoError(t, errors.Join(m.store.pages.Truncate(pageSize+512), m.Close()))

	m, err = openBank(d)
	require.NoError(t, err)
	require.NoError(t, errors.Join(m.check(waltest.History{Acked: []int{2}}), m.Close()))
}
