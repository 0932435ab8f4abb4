// Reduce builds the reduced binary of "make test": haobox without the commands that a running cluster does not need
// (docs/adr/0145). Run it at the top of the repository:
//
//	go run tools/reduce/main.go FILE
//
// It prints a hash of the program, a colon, and the absolute path of FILE. It uses only the standard library, so that
// "make test" needs none of the modules of the other tools.
package main

import (
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"log"
	"os"
	"os/exec"
	"path"
	"path/filepath"
	"slices"
	"strings"
)

// omitted has the rows to remove from the tables of commands. Each text is the name of something that a row uses,
// or of a function to remove. A file without names is left out. Keep this in step
// with needsFullBinary in internal/util/cmdtest.
var omitted = map[string][]string{
	"applets/table.go":       {"ksysApplet", "ksysProgram", "phasim"},
	"applets/table_linux.go": {"haoboxsnmp"},
	"applets/haobox/tree.go": {
		"export", "importCIB", "migrate", "qdeviceCommand", "simulate", "storage", "zvmSetup",
	},
	"applets/haobox/demo/ksys.go": nil,
	"applets/haobox/demo/demo.go": {
		"demoFence", "demoKsys", "demoLuci", "demoPostgres", "demoService",
	},
}

func main() {
	log.SetFlags(0)
	if len(os.Args) != 2 {
		log.Fatal("usage: reduce FILE")
	}
	if err := build(os.Args[1]); err != nil {
		log.Fatalf("build the reduced binary: %v", err)
	}
}

func build(file string) error {
	out, err := filepath.Abs(file)
	if err != nil {
		return err
	}
	dir, err := os.MkdirTemp("", "reduce")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	overlay, err := writeOverlay(dir)
	if err != nil {
		return err
	}
	// The binary gets no version, because its hash would change with each commit.
	if _, err := goCommand("build", "-buildvcs=false", "-ldflags=-s -w", "-overlay", overlay, "-o", out); err != nil {
		return err
	}
	id, err := goCommand("tool", "buildid", out)
	if err != nil {
		return err
	}
	// The last part of a build ID is a hash of the linker's output. The others are hashes of its inputs.
	_, err = fmt.Printf("%s:%s\n", path.Base(id), out)
	return err
}

func goCommand(args ...string) (string, error) {
	cmd := exec.Command("go", args...)
	cmd.Stderr = os.Stderr
	out, err := cmd.Output()
	if err != nil {
		return "", fmt.Errorf("go %s: %w", args[0], err)
	}
	return strings.TrimSpace(string(out)), nil
}

// writeOverlay writes the reduced tables to dir, and returns the file for "go build -overlay".
func writeOverlay(dir string) (string, error) {
	replace := map[string]string{}
	for file, names := range omitted {
		if names == nil {
			replace[file] = ""
			continue
		}
		source, err := os.ReadFile(file)
		if err != nil {
			return "", err
		}
		if err := removeRows(source, names); err != nil {
			return "", fmt.Errorf("%s: %w", file, err)
		}
		replace[file] = filepath.Join(dir, strings.ReplaceAll(file, "/", "-"))
		if err := os.WriteFile(replace[file], source, 0o600); err != nil {
			return "", err
		}
	}
	text, err := json.Marshal(map[string]any{"Replace": replace})
	if err != nil {
		return "", err
	}
	overlay := filepath.Join(dir, "overlay.json")
	return overlay, os.WriteFile(overlay, text, 0o600)
}

// removeRows overwrites with spaces each element of a slice literal that uses one of the names, each function that has
// one of them, and each import that only these use. All else keeps its line number. An unknown name is an error.
func removeRows(source []byte, names []string) error {
	file, err := parser.ParseFile(token.NewFileSet(), "", source, parser.SkipObjectResolution)
	if err != nil {
		return err
	}
	removed := map[string]int{}
	remove := func(n ast.Node) {
		erase(source, file, n)
		for name, count := range identifiers(n) {
			removed[name] += count
		}
	}
	ast.Inspect(file, func(n ast.Node) bool {
		if f, ok := n.(*ast.FuncDecl); ok && slices.Contains(names, f.Name.Name) {
			remove(f)
			return false
		}
		rows := sliceElements(n)
		for _, row := range rows {
			used := identifiers(row)
			if slices.ContainsFunc(names, func(name string) bool { return used[name] > 0 }) {
				remove(row)
			}
		}
		return rows == nil
	})
	for _, name := range names {
		if removed[name] == 0 {
			return fmt.Errorf("no row uses %s: update the list in tools/reduce/main.go", name)
		}
	}
	all := identifiers(file)
	for _, spec := range file.Imports {
		name := path.Base(strings.Trim(spec.Path.Value, `"`))
		if spec.Name != nil {
			name = spec.Name.Name
			all[name]--
		}
		if removed[name] > 0 && removed[name] == all[name] {
			erase(source, file, spec)
		}
	}
	return nil
}

// sliceElements returns nil unless n is a slice literal.
func sliceElements(n ast.Node) []ast.Expr {
	if literal, ok := n.(*ast.CompositeLit); ok {
		if _, ok := literal.Type.(*ast.ArrayType); ok {
			return literal.Elts
		}
	}
	return nil
}

// identifiers counts how often each name occurs in root.
func identifiers(root ast.Node) map[string]int {
	counts := map[string]int{}
	for n := range ast.Preorder(root) {
		if id, ok := n.(*ast.Ident); ok {
			counts[id.Name]++
		}
	}
	return counts
}

// erase overwrites n, and a comma after it, with spaces.
func erase(source []byte, file *ast.File, n ast.Node) {
	end := n.End() - file.FileStart
	if source[end] == ',' {
		end++
	}
	for i := n.Pos() - file.FileStart; i < end; i++ {
		if source[i] != '\n' {
			source[i] = ' '
		}
	}
}
