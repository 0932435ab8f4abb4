package main

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestReadTips(t *testing.T) {
	t.Parallel()
	for text, want := range map[string][]tip{
		`see "haobox status", or run "haobox node start" on n1`: {
			{from: "n2", where: "n1", command: "haobox node start"},
		},
		`run "haobox cluster destroy --local", and "haobox security key" on a member`: {
			{from: "n2", where: "n2", command: "haobox cluster destroy --local"},
			{from: "n2", where: "a member", command: "haobox security key", rank: 1},
		},
		`"haobox init" creates a cluster, "haobox join" joins one`: {
			{from: "n2", where: "a member", command: "haobox node invite n2"},
		},
		`run "haobox config apply FILE" or "haobox config edit"`: nil,
	} {
		if got := readTips("n2", text); !slices.Equal(got, want) {
			t.Errorf("%s: got %+v, want %+v", text, got, want)
		}
	}
}

func TestNextTip(t *testing.T) {
	t.Parallel()
	tips, typed := []tip{{command: "a"}, {command: "b", rank: 1}, {command: "c"}}, map[tip]int{}
	got := ""
	for range 4 {
		next := nextTip(tips, typed)
		typed[next]++
		got += next.command
	}
	if got != "acba" {
		t.Errorf("the order is %s", got)
	}
}

func TestSpoilFile(t *testing.T) {
	t.Parallel()
	for damage, want := range map[string]string{"delete": "", "empty": "", "truncate": "ab", "flip": "accd"} {
		file := filepath.Join(t.TempDir(), "file")
		if err := os.WriteFile(file, []byte("abcd"), 0o600); err != nil {
			t.Fatal(err)
		}
		if err := spoilFile(file, damage, 8); err != nil {
			t.Fatal(err)
		}
		got, err := os.ReadFile(file)
		if string(got) != want || (err != nil) != (damage == "delete") {
			t.Errorf("%s: got %q, %v", damage, got, err)
		}
	}
}

func TestIdentity_IsNotMixed(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"-only", "identity,hang"}, {"-with", "restore"}, {"lock +0 restore n1 1 +0"}} {
		_, err := parseOptions(args)
		wantError(t, fmt.Sprint(args), err, "use -only identity")
	}
	o, err := parseOptions([]string{"damage n1 /etc/corosync/authkey flip reboot +0"})
	if err != nil || !o.identity {
		t.Errorf("a line of the log is not played again: %v", err)
	}
}
