//go:build linux

// This file collects the addresses of luci's API, and the fields of its requests and answers. It reads the OpenAPI
// document, which luci's TestOpenAPI keeps true. The names of the schemas are not promised, so no fact has them.

package compattest

import (
	"encoding/json"
	"path"
	"slices"
	"strings"
	"testing"

	"github.com/haobox/haobox/conf"
)

// A schema describes a JSON value.
type schema struct {
	Ref        string `json:"$ref"`
	Type       string
	Enum       []string
	Required   []string
	Properties map[string]schema
	Items      *schema
	AllOf      []schema
	// AdditionalProperties describes the values of a map.
	AdditionalProperties *schema
}

// A body is a request or an answer. Content has its schema for each media type.
type body struct {
	Content map[string]struct{ Schema schema }
}

type operation struct {
	Parameters []struct {
		Name     string
		Required bool
		Schema   schema
	}
	RequestBody body
	Responses   map[string]body
}

type openAPI struct {
	Servers    []struct{ URL string }
	Paths      map[string]map[string]operation
	Components struct {
		Schemas   map[string]schema
		Responses map[string]body
	}
}

func collectAPI(t *testing.T, f *facts) {
	var doc openAPI
	if err := json.Unmarshal([]byte(conf.OpenAPI), &doc); err != nil {
		t.Fatal(err)
	}
	for _, server := range doc.Servers {
		f.add("API", "is below %s", server.URL)
	}
	requests, answers := schemaWalk{f, doc.Components.Schemas, true}, schemaWalk{f, doc.Components.Schemas, false}
	for name, answer := range doc.Components.Responses {
		answers.addBody(name, answer)
	}
	for address, methods := range doc.Paths {
		for method, op := range methods {
			call := strings.ToUpper(method) + " " + address
			var required []string
			for _, p := range op.Parameters {
				requests.add(call+" parameter "+p.Name, p.Schema, nil)
				if p.Required {
					required = append(required, p.Name)
				}
			}
			f.addRequired(call, required)
			requests.addBody(call+" request", op.RequestBody)
			for status, answer := range op.Responses {
				answers.addBody(call+" "+status, answer)
			}
		}
	}
}

// A schemaWalk notes the type of each value below a schema.
type schemaWalk struct {
	facts     *facts
	schemas   map[string]schema
	isRequest bool
}

func (w schemaWalk) addBody(subject string, b body) {
	for mediaType, content := range b.Content {
		w.facts.add(subject, "is %s", mediaType)
		w.add(subject+" $", content.Schema, nil)
	}
}

// add notes the value at subject. outer are the references that have led to it, so that a recursive type ends.
func (w schemaWalk) add(subject string, s schema, outer []string) {
	for _, part := range s.AllOf {
		w.add(subject, part, outer)
	}
	for _, value := range s.Enum {
		w.facts.add(subject, oneValue, value)
	}
	switch {
	case slices.Contains(outer, s.Ref):
		w.facts.add(subject, "object")
	case s.Ref != "":
		w.add(subject, w.schemas[path.Base(s.Ref)], append(slices.Clip(outer), s.Ref))
	case s.Items != nil:
		w.add(subject+"[]", *s.Items, outer)
	case s.AdditionalProperties != nil:
		w.add(subject+".*", *s.AdditionalProperties, outer)
	case s.Type == "object":
		if w.isRequest {
			w.facts.addRequired(subject, s.Required)
		}
		for name, field := range s.Properties {
			w.add(subject+"."+name, field, outer)
		}
	case s.Type != "":
		w.facts.add(subject, "%s", s.Type)
	}
}
