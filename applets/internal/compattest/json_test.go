//go:build linux

// This file collects the fields that the commands print with --json. Running them would need a cluster in every state,
// and would still miss the fields that are left out when empty. So it finds each place in the sources that prints
// JSON, and asks the type checker what is printed there. printers_test.go names the commands of each place.

package compattest

import (
	"cmp"
	"encoding/json"
	"fmt"
	"go/ast"
	goconstant "go/constant"
	"go/importer"
	"go/parser"
	"go/token"
	"go/types"
	"io"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

const module = "github.com/haobox/haobox/"

// encoders are the functions that turn a value into JSON, with the position of that argument.
var encoders = map[string]int{
	"encoding/json.Marshal":           0,
	"encoding/json.MarshalIndent":     0,
	"(*encoding/json.Encoder).Encode": 0,

	module + "applets/internal/cmdline.PrintJSON":                   1,
	"(" + module + "applets/haobox.terminal).result":                1,
	"(" + module + "applets/haobox.Session).Result":                 1,
	"(*" + module + "applets/fence_zvm/cmd/smapictl.printer).print": 1,
}

var commandFolder = regexp.MustCompile(`^applets/(haobox$|ccs|cman_tool|internal/|.*cmd\b|feature/monitoring$)`)

// mayPrint reports whether the sources of a package are searched for calls of encoders.
func mayPrint(pkg string) bool {
	name, isOurs := strings.CutPrefix(pkg, module)
	isCommand := commandFolder.MatchString(name) && !strings.HasSuffix(name, "/phasim") &&
		!strings.HasSuffix(name, "/smapid")
	printForCommands := []string{"applets/haobox/config/explain", "applets/ksys", "applets/ksys/ksyssetup"}
	return isOurs && (isCommand || slices.Contains(printForCommands, name))
}

func collectJSON(t *testing.T, f *facts) {
	all := commands(t)
	printed, covered := printedValues(t), map[string]bool{}
	for _, place := range slices.Sorted(maps.Keys(printed)) {
		users, isListed := printers[place]
		if !isListed {
			t.Errorf("%s prints JSON; name its commands in printers_test.go", place)
		}
		for _, user := range users {
			covered[user] = true
			for _, v := range printed[place] {
				v.describe(t, f, user+" $")
			}
		}
	}
	for _, place := range slices.Sorted(maps.Keys(printers)) {
		if printed[place] == nil {
			t.Errorf("%s no longer prints JSON; correct printers_test.go", place)
		}
	}
	for _, c := range all {
		hasJSON := slices.ContainsFunc(c.Flags, func(f cli.Flag) bool { return f.Names()[0] == "json" })
		if hasJSON && !covered[c.path] {
			t.Errorf("%s has --json; say in printers_test.go which function prints it", c.path)
		}
	}
}

// A value is an expression that is printed as JSON.
type value struct {
	expr     ast.Expr
	info     *types.Info
	importer types.Importer
}

// describe notes the fields of the value. The keys of a map literal count as fields.
func (v value) describe(t *testing.T, f *facts, subject string) {
	t.Helper()
	literal, isLiteral := v.expr.(*ast.CompositeLit)
	if _, isMap := v.info.TypeOf(v.expr).Underlying().(*types.Map); isMap && isLiteral {
		for _, element := range literal.Elts {
			pair := element.(*ast.KeyValueExpr)
			key := goconstant.StringVal(v.info.Types[pair.Key].Value)
			value{pair.Value, v.info, v.importer}.describe(t, f, subject+"."+key)
		}
		return
	}
	possible := v.possibleTypes(t)
	if len(possible) == 0 {
		t.Errorf("%s: %s can have any type; print a value of a fixed type", subject, types.ExprString(v.expr))
	}
	for _, typ := range possible {
		f.addType(subject, typ, nil)
	}
}

// possibleTypes returns the types that the value can have. For an interface, these are the types that implement it in
// its own package and in those that it imports.
func (v value) possibleTypes(t *testing.T) (possible []types.Type) {
	t.Helper()
	typ := v.info.TypeOf(v.expr)
	methods, isInterface := typ.Underlying().(*types.Interface)
	if !isInterface {
		return []types.Type{typ}
	}
	named, isNamed := typ.(*types.Named)
	if !isNamed || methods.Empty() {
		return nil
	}
	home, err := v.importer.Import(named.Obj().Pkg().Path())
	if err != nil {
		t.Fatal(err)
	}
	for _, pkg := range append(slices.Clone(home.Imports()), home) {
		for _, name := range pkg.Scope().Names() {
			candidate, isType := pkg.Scope().Lookup(name).(*types.TypeName)
			if isType && types.Implements(types.NewPointer(candidate.Type()), methods) {
				possible = append(possible, candidate.Type())
			}
		}
	}
	return possible
}

// addType notes the JSON type of each value below subject, by the rules of encoding/json. outer are the types
// that have led to it, so that a recursive type ends.
func (f *facts) addType(subject string, typ types.Type, outer []types.Type) {
	if slices.Contains(outer, typ) {
		f.add(subject, "object")
		return
	}
	outer = append(slices.Clip(outer), typ)
	if plain := plainType(typ); plain != "" {
		f.add(subject, "%s", plain)
		return
	}
	switch typ := typ.Underlying().(type) {
	case *types.Pointer:
		f.addType(subject, typ.Elem(), outer)
	case *types.Map:
		f.addType(subject+".*", typ.Elem(), outer)
	case interface{ Elem() types.Type }: // a slice or an array
		f.addType(subject+"[]", typ.Elem(), outer)
	case *types.Struct:
		for i := range typ.NumFields() {
			f.addField(subject, typ.Field(i), reflect.StructTag(typ.Tag(i)).Get("json"), outer)
		}
	}
}

func (f *facts) addField(subject string, field *types.Var, tag string, outer []types.Type) {
	name, options, _ := strings.Cut(tag, ",")
	isInlined := field.Embedded() && name == ""
	if tag == "-" || !field.Exported() && !isInlined {
		return
	}
	if !isInlined {
		subject += "." + cmp.Or(name, field.Name())
	}
	if slices.Contains(strings.Split(options, ","), "string") {
		f.add(subject, "string")
		return
	}
	f.addType(subject, field.Type(), outer)
}

// plainType returns the JSON type of a value without parts, and "" for any other.
func plainType(typ types.Type) string {
	has := func(name string) bool {
		method, _, _ := types.LookupFieldOrMethod(typ, true, nil, name)
		return method != nil
	}
	basic, isBasic := typ.Underlying().(*types.Basic)
	switch {
	case has("MarshalText"): // Times have both methods.
		return "string"
	case has("MarshalJSON"), types.IsInterface(typ):
		return "any"
	case types.Identical(typ.Underlying(), types.NewSlice(types.Typ[types.Byte])):
		return "string"
	case !isBasic:
		return ""
	case basic.Info()&types.IsBoolean != 0:
		return "boolean"
	case basic.Info()&types.IsInteger != 0:
		return "integer"
	case basic.Info()&types.IsFloat != 0:
		return "number"
	}
	return "string"
}

// A listedPackage is what "go list" says of a package. Export is the file with its compiled types.
type listedPackage struct {
	ImportPath, Dir, Export string
	GoFiles                 []string
}

// printedValues returns what is printed as JSON at each place. This test has just been compiled from the same
// packages, so the go command usually finds them all in its cache.
func printedValues(t *testing.T) map[string][]value {
	t.Helper()
	var stderr strings.Builder
	list := exec.Command("go", "list", "-deps", "-export", "-json=ImportPath,Dir,Export,GoFiles", module+"applets")
	list.Stderr = &stderr
	out, err := list.Output()
	if err != nil {
		t.Fatalf("go list: %v\n%s", err, &stderr)
	}
	files, exports, printed := token.NewFileSet(), map[string]string{}, map[string][]value{}
	checker := types.Config{Importer: importer.ForCompiler(files, "gc", func(pkg string) (io.ReadCloser, error) {
		return os.Open(exports[pkg])
	})}
	for decoder := json.NewDecoder(strings.NewReader(string(out))); decoder.More(); { // Imports come first.
		var p listedPackage
		if err := decoder.Decode(&p); err != nil {
			t.Fatal(err)
		}
		exports[p.ImportPath] = p.Export
		if !mayPrint(p.ImportPath) {
			continue
		}
		if err := findPrinted(p, files, checker, printed); err != nil {
			t.Fatal(err)
		}
	}
	return printed
}

// findPrinted adds the values that one package prints.
func findPrinted(p listedPackage, files *token.FileSet, checker types.Config, printed map[string][]value) error {
	var sources []*ast.File
	for _, name := range p.GoFiles {
		source, err := parser.ParseFile(files, filepath.Join(p.Dir, name), nil, parser.SkipObjectResolution)
		if err != nil {
			return err
		}
		sources = append(sources, source)
	}
	info := &types.Info{
		Types: map[ast.Expr]types.TypeAndValue{}, Defs: map[*ast.Ident]types.Object{},
		Uses: map[*ast.Ident]types.Object{},
	}
	if _, err := checker.Check(p.ImportPath, files, sources, info); err != nil {
		return fmt.Errorf("check the types of %s: %w", p.ImportPath, err)
	}
	for _, source := range sources {
		ast.PreorderStack(source, nil, func(n ast.Node, outer []ast.Node) bool {
			if function, ok := n.(*ast.FuncDecl); ok {
				_, isEncoder := encoderOf(info.Defs[function.Name])
				return !isEncoder // It prints what its callers give it.
			}
			if call, ok := n.(*ast.CallExpr); ok {
				if position, isEncoder := encoderOf(callee(call, info)); isEncoder {
					place := placeName(source, outer)
					printed[place] = append(printed[place], value{call.Args[position], info, checker.Importer})
				}
			}
			return true
		})
	}
	return nil
}

func callee(call *ast.CallExpr, info *types.Info) types.Object {
	if selector, ok := call.Fun.(*ast.SelectorExpr); ok {
		return info.Uses[selector.Sel]
	}
	name, _ := call.Fun.(*ast.Ident)
	return info.Uses[name]
}

func encoderOf(object types.Object) (position int, isEncoder bool) {
	if function, ok := object.(*types.Func); ok {
		position, isEncoder = encoders[function.FullName()]
	}
	return position, isEncoder
}

// placeName names the function around a call, as PACKAGE.FUNCTION or PACKAGE.TYPE.METHOD.
func placeName(source *ast.File, outer []ast.Node) string {
	name := source.Name.Name
	function, ok := outer[1].(*ast.FuncDecl) // The first is the file.
	if !ok {
		return name
	}
	if function.Recv != nil {
		name += "." + strings.TrimPrefix(types.ExprString(function.Recv.List[0].Type), "*")
	}
	return name + "." + function.Name.Name
}
