//go:build unix

package tempfile

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"

	"golang.org/x/sys/unix"
)

// roleVariable makes the test program another process, because record locks never keep out their own.
const roleVariable = "TEMPFILE_TEST_ROLE"

func TestMain(m *testing.M) {
	role := os.Getenv(roleVariable)
	if role == "" {
		os.Exit(m.Run())
	}
	if err := play(role, os.TempDir()); err != nil {
		fmt.Println(err)
		os.Exit(1)
	}
}

// play does the work of a role in folder. It prints an empty line when it is ready, and then waits for its end.
func play(role, folder string) error {
	wait := func() { fmt.Println(); _, _ = io.Copy(io.Discard, os.Stdin) }
	switch role {
	case "writer": // It stands just before its rename.
		dir, err := openFolder(folder)
		if err != nil {
			return err
		}
		f, err := create(dir)
		if err != nil {
			return err
		}
		defer f.Close()
		if err := fill(f, []byte("a password"), 0o400); err != nil {
			return err
		}
	case "folder":
		path, remove, err := Folder()
		if err != nil {
			return err
		}
		defer remove()
		if err := os.WriteFile(path+"/key", []byte("a password"), 0o600); err != nil {
			return err
		}
	case "slow sweeper": // It has the lock, and has not removed the file yet.
		f, err := os.Open(folder + "/new")
		if err != nil {
			return err
		}
		defer f.Close()
		if err := lock(f, unix.F_RDLCK); err != nil {
			return err
		}
	case "sweeper":
		go func() {
			for {
				Sweep(folder)
			}
		}()
	}
	wait()
	return nil
}

// start returns once another process plays the role.
func start(t *testing.T, role, folder string) (kill func()) {
	t.Helper()
	cmd := exec.Command(os.Args[0])
	cmd.Env = append(os.Environ(), roleVariable+"="+role, "TMPDIR="+folder)
	_, err := cmd.StdinPipe()
	check(t, err)
	out, err := cmd.StdoutPipe()
	check(t, err)
	check(t, cmd.Start())
	kill = func() { _ = cmd.Process.Kill(); _ = cmd.Wait() }
	t.Cleanup(kill)
	if line, err := bufio.NewReader(out).ReadString('\n'); line != "\n" {
		t.Fatalf("the %s says %q (%v)", role, line, err)
	}
	return kill
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantEntries(t *testing.T, folder string, want int) {
	t.Helper()
	list, err := os.ReadDir(folder)
	if err != nil || len(list) != want {
		t.Fatalf("the folder has %v (%v), want %d entries", list, err, want)
	}
}

func TestSweep_RemovesOnlyWhatIsAbandoned(t *testing.T) {
	t.Parallel()
	for role, entries := range map[string]int{"writer": 1, "folder": 2} {
		top := t.TempDir()
		folder := top + "/below"
		check(t, os.Mkdir(folder, 0o700))
		others := []string{"cluster.conf", ".cluster.conf.swp", ".haobox-notes", "notes.tmp"}
		for _, name := range others {
			check(t, os.WriteFile(folder+"/"+name, nil, 0o600))
		}
		kill := start(t, role, folder)
		Sweep(top)
		wantEntries(t, folder, len(others)+entries)
		kill()
		Sweep(top)
		wantEntries(t, folder, len(others))
	}
}

func TestReplace_RemovesWhatAKilledWriterOfAnyFileHasLeft(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	start(t, "writer", folder)()
	wantEntries(t, folder, 1)
	check(t, Replace(folder+"/file", []byte("text"), 0o644))
	wantEntries(t, folder, 1)
	if text, err := os.ReadFile(folder + "/file"); string(text) != "text" {
		t.Errorf("the file has %q (%v)", text, err)
	}
}

func TestReplace_BesideSweepsAndOtherWriters(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	start(t, "sweeper", folder)
	var writers sync.WaitGroup
	for _, letter := range []string{"a", "b", "c", "d"} {
		writers.Go(func() {
			for range 25 {
				Sweep(folder)
				if err := Replace(folder+"/file", []byte(strings.Repeat(letter, 5000)), 0o644); err != nil {
					t.Error(err)
				}
				text, err := os.ReadFile(folder + "/file")
				if err != nil || len(text) != 5000 || strings.Trim(string(text), string(text[0])) != "" {
					t.Errorf("the file has %d bytes, or those of several writers (%v)", len(text), err)
				}
			}
		})
	}
	writers.Wait()
	wantEntries(t, folder, 1)
}

func TestSweep_SparesTheFilesOfItsOwnProcess(t *testing.T) {
	t.Parallel()
	dir, err := openFolder(t.TempDir())
	check(t, err)
	defer dir.Close()
	f, err := create(dir)
	check(t, err)
	defer f.Close()
	Sweep(dir.Name())
	wantEntries(t, dir.Name(), 1)
}

func TestClaim_YieldsToASweepThatWasFaster(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	f, err := os.Create(folder + "/new")
	check(t, err)
	defer f.Close()
	kill := start(t, "slow sweeper", folder)
	if claim(f) {
		t.Error("it takes a file that is about to be removed")
	}
	kill()
	check(t, os.Remove(f.Name()))
	if claim(f) {
		t.Error("it takes a file that has been removed")
	}
}

func TestReplace_AFailureNamesTheFileAndLeavesNothing(t *testing.T) {
	t.Parallel()
	folder := t.TempDir()
	check(t, os.MkdirAll(folder+"/folder/full", 0o700))
	for _, name := range []string{"folder", "missing/file"} {
		path := filepath.Join(folder, name)
		e, ok := errors.AsType[*fs.PathError](Replace(path, []byte("text"), 0o644))
		if !ok || e.Path != path || strings.Contains(e.Error(), prefix) {
			t.Errorf("%s: got %v", name, e)
		}
	}
	wantEntries(t, folder, 1)
}
