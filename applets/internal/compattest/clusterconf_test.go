//go:build linux

// This file collects the facts of cluster.conf: its grammar, the resource types, and what each release's files mean.

package compattest

import (
	"cmp"
	"encoding/xml"
	"fmt"
	"math"
	"path"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/txtar"

	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/conf/resource"
	"github.com/haobox/haobox/internal/util/xmldoc"
)

func collectClusterConf(t *testing.T, f *facts) {
	var grammar pattern
	if err := xml.Unmarshal(config.RelaxNG(resource.Builtin()), &grammar); err != nil {
		t.Fatal(err)
	}
	for _, define := range grammar.Children {
		if define.XMLName.Local == "define" {
			f.addDefinition(define)
		}
	}
	for _, rule := range resource.Builtin() {
		f.addResourceType(rule)
	}
	for _, release := range releases(t) {
		for _, file := range frozenConfigurations(t, release) {
			f.addConfiguration(t, release+"/"+file.Name, file.Data)
		}
	}
}

// A pattern is an element of a grammar in RELAX NG.
type pattern struct {
	XMLName  xml.Name
	Name     string    `xml:"name,attr"`
	Type     string    `xml:"type,attr"`
	Text     string    `xml:",chardata"`
	Children []pattern `xml:",any"`
}

// addDefinition notes the attributes and the children of one element. A resource type has three definitions, such as
// resource.ip in <resources>, use.ip in a service, and default.ip in <resource-defaults>.
func (f *facts) addDefinition(define pattern) {
	element := "<" + define.Name + ">"
	var required []string
	var walk func(p pattern, optional, repeated bool)
	walk = func(p pattern, optional, repeated bool) {
		switch p.XMLName.Local {
		case "optional":
			optional = true
		case "zeroOrMore":
			optional, repeated = true, true
		case "text":
			f.add(element, "may contain text")
		case "ref":
			f.add(element, "may contain <%s>", p.Name)
			if repeated {
				f.add(element, "may repeat <%s>", p.Name)
			}
		case "attribute":
			f.addValues(element+" "+cmp.Or(p.Name, "*"), p)
		}
		isPart := p.XMLName.Local == "ref" || p.XMLName.Local == "attribute"
		if isPart && !optional {
			required = append(required, p.Name)
		}
		if !isPart {
			for _, child := range p.Children {
				walk(child, optional, repeated)
			}
		}
	}
	walk(define, false, false)
	f.addRequired(element, required)
}

// addValues notes the values that an attribute may have.
func (f *facts) addValues(subject string, attribute pattern) {
	if attribute.Name == "" || len(attribute.Children) == 0 {
		f.add(subject, anyText)
		return
	}
	values := attribute.Children[0]
	if values.XMLName.Local == "choice" {
		for _, value := range values.Children {
			f.add(subject, oneValue, value.Text)
		}
		return
	}
	limits := map[string]string{}
	for _, param := range values.Children {
		limits[param.Name] = param.Text
	}
	number := func(name string) int { return resource.Atoi(limits[name]) }
	switch {
	case values.Type == "integer":
		f.add(subject, numberRange, number("minInclusive"), number("maxInclusive"))
	case limits["minLength"] != "":
		f.add(subject, lengthRange, number("minLength"), cmp.Or(number("maxLength"), math.MaxInt32))
	default:
		f.add(subject, "may be of the type %s%s", values.Type, limits["pattern"])
	}
}

// addResourceType notes what the grammar does not say: defaults, inheritance, and the order of starts and stops.
func (f *facts) addResourceType(rule *resource.Rule) {
	for _, p := range rule.Params {
		subject := "type " + rule.Type + " " + p.Name
		if p.HasDefault {
			f.add(subject, "defaults to %q", p.Default)
		}
		if p.Inherit != "" {
			f.add(subject, "inherits %s", p.Inherit)
		}
		if p.Primary {
			f.add(subject, "names the resource")
		}
	}
	for _, child := range rule.Children {
		if !child.Forbid {
			f.add("type "+rule.Type, "starts %s at level %d, and stops it at %d", child.Type, child.Start, child.Stop)
		}
	}
}

// addConfiguration notes that a file is valid. For a file without warnings, it also notes all settings that haobox
// reads from it, and so the defaults.
func (f *facts) addConfiguration(t *testing.T, name string, text []byte) {
	t.Helper()
	doc, err := config.Parse(name, text)
	if err != nil {
		t.Errorf("a release accepted this file: %v", err)
		return
	}
	if report := config.Validate(doc, config.Options{Rules: resource.Builtin()}); !report.Valid() {
		t.Errorf("a release accepted %s, but now it has errors: %v", name, report.Issues)
		return
	}
	f.add(name, "is valid")
	if strings.HasPrefix(path.Base(name), "warn-") {
		return
	}
	for _, s := range settings(doc) {
		f.add(name, "%s", s)
	}
}

// settings returns lines such as "Totem.Token is 10s". The names are those of config.Config and resource.Service.
func settings(doc *xmldoc.Document) []string {
	c := config.Decode(doc)
	all := fields("", reflect.ValueOf(c))
	for i, service := range c.Set(resource.Builtin()).Tree {
		all = append(all, fields(fmt.Sprintf(".Services[%d]", i), reflect.ValueOf(service.Service()))...)
	}
	return all
}

// fields returns a line for each plain value below v, except for the XML that it was read from.
func fields(name string, v reflect.Value) (lines []string) {
	v = reflect.Indirect(v)
	if !v.IsValid() || v.Type().PkgPath() == reflect.TypeFor[xmldoc.Element]().PkgPath() {
		return nil
	}
	if v.Kind() == reflect.Slice {
		for i := range v.Len() {
			lines = append(lines, fields(fmt.Sprintf("%s[%d]", name, i), v.Index(i))...)
		}
		return lines
	}
	if v.Kind() != reflect.Struct {
		return []string{fmt.Sprintf("%s is %q", name[1:], fmt.Sprint(v))}
	}
	for field, value := range v.Fields() {
		if field.IsExported() {
			lines = append(lines, fields(name+"."+field.Name, value)...)
		}
	}
	return lines
}

// frozenConfigurations returns the valid files that a release has added to those of the releases before it.
func frozenConfigurations(t *testing.T, release string) []txtar.File {
	t.Helper()
	return txtar.Parse([]byte(read(t, snapshots+release+"/cluster-conf.txtar"))).Files
}

// freezeConfigurations copies the valid files of this tree into a snapshot, unless an earlier one has them.
func freezeConfigurations(t *testing.T, release string) {
	t.Helper()
	known := map[string]bool{}
	for _, earlier := range releasesBefore(t, release) {
		for _, file := range frozenConfigurations(t, earlier) {
			known[string(file.Data)] = true
		}
	}
	const corpus = "conf/config/testdata/corpus/"
	valid := slices.Concat([]string{"conf/cluster.conf.example"}, glob(t, corpus+"ok-*"), glob(t, corpus+"warn-*"))
	var archive txtar.Archive
	for _, file := range valid {
		if text := read(t, file); !known[text] {
			archive.Files = append(archive.Files, txtar.File{Name: path.Base(file), Data: []byte(text)})
		}
	}
	write(t, snapshots+release+"/cluster-conf.txtar", string(txtar.Format(&archive)))
}
