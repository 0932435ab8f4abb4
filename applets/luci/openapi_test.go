//go:build linux

package luci

import (
	"encoding"
	"encoding/json"
	"fmt"
	"go/ast"
	"go/parser"
	syntax "go/token"
	"maps"
	"path"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haobox/haobox/applets/haobox/monitor/status"
	"github.com/haobox/haobox/applets/haobox/nodeapi"
	"github.com/haobox/haobox/applets/luci/webapi"
	"github.com/haobox/haobox/internal/util/access"
	"github.com/haobox/haobox/internal/util/goldentest"
	"github.com/haobox/haobox/internal/util/rpc"
)

// onlyForBrowsers are the routes that no operation stands for.
var onlyForBrowsers = []string{
	"/login", "GET /unlock", "GET " + oidcPath, "GET " + CallbackPath, "POST /logout", // a token takes their place
	"/",           // it is the page for a wrong address
	"GET /events", // it tells a page to look again
}

// forwarded has the routes of a cluster for which an operation of the node API stands.
var forwarded = map[string]string{
	"GET drills": "drill.last", "drill": "drill.run", "POST stop-drill": "drill.stop",
	"POST forget-drills": "drill.forget", "GET fences/{name}": "fence.history",
	"POST restore-file": "node.restore-file",
	"GET services":      "service.list", "GET services/{name}": "cluster.why", "GET fences": "fence.proofs",
	"GET versions": "config.history", "GET versions/{name}": "config.get", "GET failovers": "config.get",
	"GET resources": "config.get", "GET alerts": "config.get", "GET cluster.conf": "config.get",
	"POST service-action": "service.move", "POST promote": "service.promote", "POST fence-check": "fence.check",
	"disarm": "cluster.disarm", "POST arm": "cluster.arm", "POST unlock": "cluster.unlock",
	"POST accept-differences": "service.set", "add-service": "service.add",
	"add-part": "service.set", "rename-service": "service.rename", "grow-disk": "service.grow",
	"take-out": "service.remove", "GET service-command": "service.command",
	"GET quorum-device": "qdevice.status", "POST remove-quorum-device": "qdevice.remove",
	"POST test-alerts": "alert.test",
	"GET logs":         "logs.get", "GET doctor": "node.doctor", "secret": "secret.set",
	"POST node-action": "node.stop", "GET timeline": "node.timeline", "POST new-key": "key.change",
	"POST delete-nodes": "node.remove", "GET trust": "trust.list", "POST revoke": "trust.revoke",
	"GET report": "report.make", "GET report.tar.gz": "report.read", "POST sync": "config.store",
	// A program sends a whole file, so it needs no pending changes.
	"configure/{name}": "config.apply", "edit/{name}": "config.apply", "upload": "config.apply",
	"POST delete": "config.apply", "POST move": "config.apply", "POST versions/{name}": "config.apply",
	"GET review": "config.apply", "POST apply": "config.apply", "POST discard": "config.apply",
}

func TestAPI_HasEachPage(t *testing.T) {
	t.Parallel()
	pages, ids := map[string]route{}, map[string]bool{}
	for _, to := range routes() {
		pages[to.pattern] = to
	}
	looks, acts := map[string]bool{}, map[string]bool{}
	for _, o := range operations() {
		if ids[o.id] {
			t.Errorf("two operations are called %s", o.id)
		}
		ids[o.id] = true
		for _, pattern := range o.pages {
			to, exists := pages[pattern]
			if !exists || to.needs != pages[o.pages[0]].needs {
				t.Errorf("%s stands for %s, which does not exist, or needs another permission", o.id, pattern)
			}
			if strings.Contains(pattern, "{cluster}") != strings.Contains(o.pattern, "{cluster}") {
				t.Errorf("only one of %s and %s names a cluster", o.id, pattern)
			}
			looks[pattern], acts[pattern] = true, acts[pattern] || strings.HasPrefix(o.pattern, "POST ")
		}
		if strings.HasPrefix(o.pattern, "POST ") && strings.HasPrefix(o.pages[0], "GET ") {
			t.Errorf("%s acts with the permission of a page that only shows", o.id)
		}
	}
	for pattern, to := range pages {
		if name := forwarded[strings.Replace(pattern, "/cluster/{cluster}/", "", 1)]; name != "" {
			needs := to.needs
			if name == "trust.revoke" {
				needs = access.Administer // The node API asks for more than the page.
			}
			if row, err := nodeapi.Operations().Find(name); err != nil || row.Permission != needs {
				t.Errorf("%s needs %q, but %s needs %q (%v)", pattern, to.needs, name, row.Permission, err)
			}
			continue
		}
		covered := acts[pattern] || looks[pattern] && strings.HasPrefix(pattern, "GET ")
		if covered == slices.Contains(onlyForBrowsers, pattern) {
			t.Errorf("all that a page can do, the API can do: name the route %s in operations.go, or above", pattern)
		}
	}
}

type object = map[string]any

// describer makes the schemas of OpenAPI from types and the comments in their sources.
type describer struct {
	t       *testing.T
	schemas object
	types   map[string]reflect.Type
	// comments are by package, and then by TYPE or TYPE.FIELD.
	comments map[string]map[string]string
}

const module = "github.com/haobox/haobox/"

func (d *describer) comment(t reflect.Type, field string) string {
	dir, ours := strings.CutPrefix(t.PkgPath(), module)
	if !ours {
		return ""
	}
	if d.comments[dir] == nil {
		d.comments[dir] = readComments("../../" + dir)
	}
	return strings.Join(strings.Fields(d.comments[dir][strings.TrimSuffix(t.Name()+"."+field, ".")]), " ")
}

func readComments(dir string) map[string]string {
	all := map[string]string{}
	for _, name := range must(filepath.Glob(dir + "/*.go")) {
		if strings.HasSuffix(name, "_test.go") {
			continue
		}
		file := must(parser.ParseFile(syntax.NewFileSet(), name, nil, parser.ParseComments))
		for _, decl := range file.Decls {
			group, ok := decl.(*ast.GenDecl)
			if !ok || group.Tok != syntax.TYPE {
				continue
			}
			for _, spec := range group.Specs {
				spec := spec.(*ast.TypeSpec)
				all[spec.Name.Name] = group.Doc.Text() + spec.Doc.Text()
				if s, ok := spec.Type.(*ast.StructType); ok {
					for _, f := range s.Fields.List {
						for _, field := range f.Names {
							all[spec.Name.Name+"."+field.Name] = f.Doc.Text()
						}
					}
				}
			}
		}
	}
	return all
}

// schemaName is the name of a type. Outside api and webapi it begins with the package.
func schemaName(t reflect.Type) string {
	switch pkg := path.Base(t.PkgPath()); {
	case t == reflect.TypeFor[status.Status](): // api.Status has the plain name.
		return "StatusOfNode"
	case pkg == "api", pkg == "webapi", pkg == "luci", strings.HasPrefix(strings.ToLower(t.Name()), pkg):
		return capital(t.Name())
	default:
		return capital(pkg) + t.Name()
	}
}

func described(schema object, text string) object {
	if text != "" && schema["$ref"] == nil { // OpenAPI 3.0 ignores what stands beside a reference.
		schema["description"] = text
	}
	return schema
}

func (d *describer) schema(t reflect.Type) object {
	switch {
	case t.Kind() == reflect.Pointer:
		return d.schema(t.Elem())
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[time.Duration]():
		return object{"type": "integer", "format": "int64", "x-unit": "nanoseconds"}
	case t == reflect.TypeFor[json.RawMessage]():
		return object{}
	case t == reflect.TypeFor[rpc.None]():
		return object{"type": "object"}
	case t == reflect.TypeFor[[]byte]():
		return object{"type": "string", "format": "byte"}
	case t.Kind() == reflect.String, t.Implements(reflect.TypeFor[encoding.TextMarshaler]()):
		return object{"type": "string"}
	case t.Implements(reflect.TypeFor[json.Marshaler]()):
		d.t.Fatalf("%v has a form of its own in JSON; describe it here", t)
	case t.Kind() == reflect.Bool:
		return object{"type": "boolean"}
	case t.Kind() == reflect.Int:
		return object{"type": "integer"}
	case t.Kind() >= reflect.Int8 && t.Kind() <= reflect.Uint64:
		return object{"type": "integer", "format": "int64"}
	case t.Kind() == reflect.Float64:
		return object{"type": "number", "format": "double"}
	case t.Kind() == reflect.Slice:
		return object{"type": "array", "items": d.schema(t.Elem())}
	case t.Kind() == reflect.Map:
		return object{"type": "object", "additionalProperties": d.schema(t.Elem())}
	case t.Kind() != reflect.Struct || t.Name() == "":
		d.t.Fatalf("%v cannot be described", t)
	}
	name := schemaName(t)
	if other := d.types[name]; other == nil {
		d.types[name] = t
		d.schemas[name] = d.object(t)
	} else if other != t {
		d.t.Errorf("%v and %v would both be %s; rename one", t, other, name)
	}
	return object{"$ref": "#/components/schemas/" + name}
}

// fields calls each for the fields that a struct has in JSON.
func (d *describer) fields(t reflect.Type, each func(name string, optional bool, schema object)) {
	for _, f := range reflect.VisibleFields(t) {
		name, optional := jsonName(f)
		if !f.IsExported() || name == "-" || f.Anonymous && name == "" {
			continue
		}
		owner := t
		if len(f.Index) > 1 {
			owner = t.FieldByIndex(f.Index[:len(f.Index)-1]).Type
		}
		schema := described(d.schema(f.Type), d.comment(owner, f.Name))
		if allowed := f.Tag.Get("enum"); allowed != "" {
			schema["enum"] = strings.Split(allowed, ",")
		}
		if f.Type.Kind() == reflect.Pointer && !optional {
			schema, optional = object{"allOf": []any{schema}, "nullable": true}, true
		}
		each(name, optional, schema)
	}
}

func (d *describer) object(t reflect.Type) object {
	properties, required := object{}, []string(nil)
	d.fields(t, func(name string, optional bool, schema object) {
		properties[name] = schema
		if !optional {
			required = append(required, name)
		}
	})
	out := described(object{"type": "object", "properties": properties}, d.comment(t, ""))
	if required != nil {
		out["required"] = required
	}
	return out
}

func (d *describer) content(t reflect.Type) object {
	return object{"application/json": object{"schema": d.schema(t)}}
}

func (d *describer) operation(o operation) object {
	var parameters []any
	for _, name := range regexp.MustCompile(`\{(\w+)\}`).FindAllStringSubmatch(o.pattern, -1) {
		parameters = append(parameters,
			object{"name": name[1], "in": "path", "required": true, "schema": object{"type": "string"}})
	}
	done := object{"description": "It is done.",
		"content": object{"application/octet-stream": object{"schema": object{"type": "string", "format": "binary"}}}}
	responses := object{"200": done, "default": object{"$ref": "#/components/responses/Failure"}}
	if o.out != nil {
		done["content"] = d.content(o.out)
	}
	if o.out != nil && o.run == nil {
		responses["202"] = object{"description": "Some tasks still run.", "content": d.content(o.out)}
	}
	out := object{"operationId": o.id, "summary": o.summary, "x-permission": o.page().needs, "responses": responses}
	if strings.HasPrefix(o.pattern, "GET ") {
		d.fields(o.in, func(name string, optional bool, schema object) {
			parameters = append(parameters,
				object{"name": name, "in": "query", "required": !optional, "schema": schema})
		})
	} else if o.in.NumField() > 0 {
		out["requestBody"] = object{"required": true, "content": d.content(o.in)}
	}
	if parameters != nil {
		out["parameters"] = parameters
	}
	return out
}

// fitsQuery reports whether an input can be given as the parameters of an address.
func (d *describer) fitsQuery(in reflect.Type) bool {
	fits := true
	d.fields(in, func(name string, _ bool, schema object) {
		if items, isList := schema["items"].(object); isList && items["type"] == "string" {
			return
		}
		fits = fits && name != "xml" && slices.Contains([]any{"string", "integer", "boolean"}, schema["type"])
	})
	return fits
}

// nodeOperation describes an operation of the node API, by its method.
func (d *describer) nodeOperation(row rpc.Row) object {
	parameters := []any{object{"name": "cluster", "in": "path", "required": true, "schema": object{"type": "string"}}}
	inQuery := func(name string, optional bool, schema object) {
		if !slices.Contains([]string{"yes", "confirmed", "call"}, name) || !row.ReadOnly {
			parameters = append(parameters,
				object{"name": name, "in": "query", "required": !optional, "schema": schema})
		}
	}
	d.fields(reflect.TypeFor[webapi.CallOptions](), inQuery)
	method, out := "post", object{"operationId": row.Name, "summary": row.Summary, "x-permission": row.Permission,
		"responses": object{
			"200":     object{"description": "It is done.", "content": d.content(row.Out)},
			"default": object{"$ref": "#/components/responses/Failure"},
		}}
	if row.ReadOnly && d.fitsQuery(row.In) {
		method = "get"
		d.fields(row.In, inQuery)
	} else if row.In.NumField() > 0 {
		out["requestBody"] = object{"required": true, "content": d.content(row.In)}
	}
	out["parameters"] = parameters
	return object{method: out}
}

// TestOpenAPI compares conf/openapi.json with what the operations and their types say. -update rewrites it.
func TestOpenAPI(t *testing.T) {
	t.Parallel()
	d := &describer{t, object{}, map[string]reflect.Type{}, map[string]map[string]string{}}
	paths := map[string]object{}
	for _, o := range operations() {
		method, address, _ := strings.Cut(o.pattern, " ")
		methods := object{strings.ToLower(method): d.operation(o)}
		maps.Copy(methods, paths[address])
		paths[address] = methods
	}
	for _, row := range nodeapi.Operations() {
		address := strings.Replace(nodePattern, "{operation}", row.Name, 1)
		if paths[address] != nil {
			t.Errorf("an address of luci's own hides the operation %s", row.Name)
		}
		if !row.RootOnly() {
			paths[address] = d.nodeOperation(row)
		}
	}
	failure := object{"description": "It has failed, or was refused.",
		"content": d.content(reflect.TypeFor[webapi.Error]())}
	var text strings.Builder
	out := json.NewEncoder(&text)
	out.SetEscapeHTML(false)
	out.SetIndent("", " ")
	check(t, out.Encode(object{
		"openapi": "3.0.3",
		"info": object{"title": "luci", "version": path.Base(webapi.Prefix), "license": object{"name": "Apache-2.0"},
			"description": fmt.Sprint("The API of haobox's console. x-permission is what the token's user needs. ",
				"Later releases may add fields and values. /usr/share/doc/haobox/guides/luci.md has the rest.")},
		"servers":  []any{object{"url": webapi.Prefix}},
		"security": []any{object{"token": []any{}}},
		"paths":    paths,
		"components": object{"schemas": d.schemas, "responses": object{"Failure": failure},
			"securitySchemes": object{"token": object{"type": "http", "scheme": "bearer"}}},
	}))
	goldentest.Compare(t, "../../conf/openapi.json", text.String())
}
