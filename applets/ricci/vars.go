// This file has the typed values of ricci's XML protocol. A request calls a function of a module, and each argument
// and result is an element such as <var name="NAME" type="int" value="3"/>.

package ricci

import (
	"strconv"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Var is an argument or a result of a function. The functions below make one.
type Var struct {
	Name string
	// Type is "string", "int", "boolean", "xml", "list_str", "list_int",
	// "list_xml", "string_select" or "int_select". The last two are read like "string" and "int".
	Type string
	// Value holds a string, a number or a boolean.
	Value string
	// List holds the entries of list_str and list_int.
	List []string
	// Elements holds the one element of xml, or those of list_xml.
	Elements []*xmldoc.Element
}

// String returns a variable of the type string.
func String(name, value string) Var { return Var{Name: name, Type: "string", Value: value} }

// Int returns a variable of the type int.
func Int(name string, value int) Var {
	return Var{Name: name, Type: "int", Value: strconv.Itoa(value)}
}

// Bool returns a variable of the type boolean.
func Bool(name string, value bool) Var {
	return Var{Name: name, Type: "boolean", Value: strconv.FormatBool(value)}
}

// Strings returns a variable of the type list_str.
func Strings(name string, list ...string) Var { return Var{Name: name, Type: "list_str", List: list} }

// XML returns a variable of the type xml.
func XML(name string, e *xmldoc.Element) Var {
	return Var{Name: name, Type: "xml", Elements: []*xmldoc.Element{e}}
}

// Elements returns a variable of the type list_xml.
func Elements(name string, list ...*xmldoc.Element) Var {
	return Var{Name: name, Type: "list_xml", Elements: list}
}

// Vars are the arguments or results of a function.
type Vars []Var

// find returns the variable of the name if it has one of the types, or nil.
func (v Vars) find(name string, types ...string) *Var {
	for i := range v {
		for _, t := range types {
			if v[i].Name == name && v[i].Type == t {
				return &v[i]
			}
		}
	}
	return nil
}

// String returns a text, "" if there is none.
func (v Vars) String(name string) string {
	if f := v.find(name, "string", "string_select"); f != nil {
		return f.Value
	}
	return ""
}

// Int returns a number, and whether there is one.
func (v Vars) Int(name string) (n int, has bool) {
	if f := v.find(name, "int", "int_select"); f != nil {
		n, err := strconv.ParseInt(f.Value, 10, 32)
		return int(n), err == nil
	}
	return 0, false
}

// Bool returns a boolean, and whether there is one.
func (v Vars) Bool(name string) (value, has bool) {
	if f := v.find(name, "boolean"); f != nil {
		return f.Value == "true", true
	}
	return false, false
}

// XML returns an element, nil if there is none.
func (v Vars) XML(name string) *xmldoc.Element {
	if f := v.find(name, "xml"); f != nil && len(f.Elements) == 1 {
		return f.Elements[0]
	}
	return nil
}

// Strings returns a list of texts.
func (v Vars) Strings(name string) []string {
	if f := v.find(name, "list_str"); f != nil {
		return f.List
	}
	return nil
}

// Elements returns a list of elements.
func (v Vars) Elements(name string) []*xmldoc.Element {
	if f := v.find(name, "list_xml"); f != nil {
		return f.Elements
	}
	return nil
}

// appendTo adds a <var> to e for each variable.
func (v Vars) appendTo(e *xmldoc.Element) {
	for _, x := range v {
		ve := e.Append(xmldoc.NewElement("var", "mutable", "false", "name", x.Name, "type", x.Type))
		switch x.Type {
		case "list_str", "list_int":
			for _, s := range x.List {
				ve.Append(xmldoc.NewElement("listentry", "value", s))
			}
		case "xml", "list_xml":
			for _, c := range x.Elements {
				ve.Append(c.Clone())
			}
		default:
			ve.SetAttr("value", x.Value)
		}
	}
}

// parseVars reads the variables below e. As RHEL 6's ricci did, it skips a variable that is malformed. A function that
// needs the variable then reports it as missing.
func parseVars(e *xmldoc.Element) Vars {
	var all Vars
	for _, ve := range e.ChildrenNamed("var") {
		v := Var{Name: ve.Get("name"), Type: ve.Get("type")}
		value, has := ve.Attr("value")
		v.Value = value
		ok := true
		switch v.Type {
		case "string", "string_select":
			ok = has
		case "int", "int_select":
			_, err := strconv.ParseInt(value, 10, 32)
			ok = err == nil
		case "boolean":
			ok = value == "true" || value == "false"
		case "list_str", "list_int":
			for _, l := range ve.ChildrenNamed("listentry") {
				v.List = append(v.List, l.Get("value"))
			}
		case "xml":
			v.Elements = ve.Elements()
			ok = len(v.Elements) == 1
		case "list_xml":
			v.Elements = ve.Elements()
		default:
			ok = false
		}
		if ok && v.Name != "" {
			all = append(all, v)
		}
	}
	return all
}
