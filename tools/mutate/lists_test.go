package main

import (
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// missing returns the files, folders and functions that the lists name, and that do not exist.
func missing(t *testing.T) (gone []string) {
	t.Helper()
	listed, err := readLists()
	if err != nil || len(listed) == 0 {
		t.Fatalf("%s names %d files: %v", lists, len(listed), err)
	}
	for _, name := range slices.Sorted(maps.Keys(listed)) {
		for _, folder := range listed[name].testedBy {
			if _, err := os.Stat(folder); err != nil {
				gone = append(gone, "folder "+folder)
			}
		}
		functions, err := functionsOf(name)
		if os.IsNotExist(err) {
			gone = append(gone, "file "+name)
			continue
		} else if err != nil {
			t.Fatal(err)
		}
		for _, key := range slices.Sorted(maps.Keys(listed[name].harmless)) {
			if function, _, _ := strings.Cut(key, ": "); !slices.Contains(functions, function) {
				gone = append(gone, fmt.Sprintf("function %s in %s", function, name))
			}
		}
	}
	return gone
}

// functionsOf returns the names of the functions and methods of a source file.
func functionsOf(file string) (names []string, err error) {
	syntax, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.SkipObjectResolution)
	if err != nil {
		return nil, err
	}
	for _, d := range syntax.Decls {
		if function, is := d.(*ast.FuncDecl); is {
			names = append(names, function.Name.Name)
		}
	}
	return names, nil
}

// TestLists notices at once that a file or a function has been renamed. A run of mutate takes hours to say so.
func TestLists(t *testing.T) {
	t.Chdir("../..")
	for _, what := range missing(t) {
		t.Errorf("%s names the %s, which does not exist", lists, what)
	}
}

func TestLists_Bites(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll(filepath.Dir(lists), 0o700); err != nil {
		t.Fatal(err)
	}
	for name, text := range map[string]string{
		"a.go": "package p\nfunc (T) kept() {}\n",
		"tools/mutate/lists/p.txt": "a.go tools moved\n\tkept: x => true // why\n\trenamed: x => true // why\n" +
			"deleted.go\n",
	} {
		if err := os.WriteFile(name, []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	want := []string{"folder moved", "function renamed in a.go", "file deleted.go"}
	if got := missing(t); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
