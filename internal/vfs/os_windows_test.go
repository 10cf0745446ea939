package vfs

import (
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"golang.org/x/sys/windows"
)

// oldAndNew makes a file with the content "old", and one with "new".
func oldAndNew(t *testing.T) (name, temp string) {
	name = filepath.Join(t.TempDir(), "f")
	require.NoError(t, os.WriteFile(name, []byte("old"), 0o600))
	require.NoError(t, os.WriteFile(name+".tmp", []byte("new"), 0o600))
	return name, name + ".tmp"
}

func TestCallsWaitForAReaderThatForbidsThem(t *testing.T) {
	for what, call := range map[string]func(name, temp string) error{
		"replace": func(name, temp string) error { return OS().Rename(temp, name) },
		"rename":  func(name, _ string) error { return OS().RenameNew(name, name+"2") },
		"remove":  func(name, _ string) error { return OS().Remove(name) },
	} {
		name, temp := oldAndNew(t)
		reader, err := os.Open(name)
		require.NoError(t, err)
		synctest.Test(t, func(t *testing.T) {
			require.Error(t, call(name, temp), "%s: the reader stays", what)
			names, err := OS().List(filepath.Dir(name))
			require.NoError(t, err)
			require.Equal(t, []string{"f", "f.tmp"}, names, what)

			done := make(chan error)
			go func() { done <- call(name, temp) }()
			synctest.Wait()
			require.NoError(t, reader.Close())
			require.NoError(t, <-done, "%s: the reader has left", what)
		})
	}
}

func TestEachCallFindsAFileThatACrashLeftBetweenTwoSteps(t *testing.T) {
	for what, call := range map[string]func(name string) error{
		"Stat":     func(name string) error { _, err := StatName(name); return err },
		"ReadFile": func(name string) error { _, err := ReadFile(name); return err },
		"List":     func(name string) error { _, err := OS().List(filepath.Dir(name)); return err },
		"OpenFile": func(name string) error {
			f, err := OpenFile(name, os.O_RDWR|os.O_CREATE, 0o600)
			if err != nil {
				return err
			}
			return f.Close()
		},
	} {
		name, temp := oldAndNew(t)
		require.NoError(t, os.Rename(temp, nextOf(name)))
		require.NoError(t, os.Remove(name))
		require.NoError(t, call(name), what)
		content, err := os.ReadFile(name)
		require.NoError(t, err, what)
		require.Equal(t, "new", string(content), what)
	}
}

func TestNameStaysFreeAfterACrashBetweenTwoSteps(t *testing.T) {
	for what, free := range map[string]func(name string) error{
		"Remove": OS().Remove,
		"Rename": func(name string) error { return OS().Rename(name, name+"2") },
	} {
		name, temp := oldAndNew(t)
		require.NoError(t, os.Rename(temp, nextOf(name)))
		require.NoError(t, free(name), what)
		_, err := StatName(name)
		require.ErrorIs(t, err, fs.ErrNotExist, what)
	}
}

func TestDirectoriesThatShareTheFileOfALockHaveALockEach(t *testing.T) {
	log, backup := filepath.Join(t.TempDir(), "LOCK"), filepath.Join(t.TempDir(), "LOCK")
	for _, name := range []string{log, backup} {
		l, err := OS().Lock(name)
		require.NoError(t, err)
		defer l.Close()
		if name == log {
			require.NoError(t, os.Link(log, backup))
		}
		_, err = OS().Lock(name)
		require.ErrorIs(t, err, ErrLocked)
	}
}

// Byte 0 is that of older releases. Byte 1 stands for this directory with another id.
func TestLockIsRefusedWhileAnotherByteIsLocked(t *testing.T) {
	for off := range uint32(2) {
		f, err := OpenFile(filepath.Join(t.TempDir(), "LOCK"), os.O_RDWR|os.O_CREATE, 0o600)
		require.NoError(t, err)
		defer f.Close()
		require.NoError(t, lockRange(windows.Handle(f.Fd()), windows.LOCKFILE_EXCLUSIVE_LOCK, off, off+1))
		_, err = OS().Lock(f.Name())
		require.ErrorIs(t, err, ErrLocked, "byte %d", off)
	}
}

// Wine 8 has only the older of the two calls that take a FILE_RENAME_INFO.
func TestSystemUnderstandsRenameInfo(t *testing.T) {
	name, temp := oldAndNew(t)
	h, err := openToMove(temp)
	require.NoError(t, err)
	err = moveHandle(h, windows.FileRenameInfo, name, windows.FILE_RENAME_REPLACE_IF_EXISTS)
	require.NoError(t, windows.CloseHandle(h))
	require.NoError(t, err)
	content, err := os.ReadFile(name)
	require.NoError(t, err)
	require.Equal(t, "new", string(content))
}
