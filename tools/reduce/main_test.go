package main

import (
	"strings"
	"testing"
)

const table = `package p
import (
	"x/kept"
	"x/gone"
	other "x/renamed"
)
var rows = []row{
	kept.A, gone.B(kept.C),
	{run: other.D,
		links: []string{"d"}}}
func helper() { gone.E() }
`

func TestRemoveRows(t *testing.T) {
	source := []byte(table)
	if err := removeRows(source, []string{"B", "other", "helper"}); err != nil {
		t.Fatal(err)
	}
	const want = `package p import ( "x/kept" ) var rows = []row{ kept.A, }`
	if got := strings.Join(strings.Fields(string(source)), " "); got != want {
		t.Errorf("got %s, want %s", got, want)
	}
	if strings.Count(string(source), "\n") != strings.Count(table, "\n") {
		t.Error("the line numbers have changed")
	}
}

func TestRemoveRows_UnknownName(t *testing.T) {
	if removeRows([]byte(table), []string{"B", "missing"}) == nil {
		t.Error("a name that no row uses was accepted")
	}
}
