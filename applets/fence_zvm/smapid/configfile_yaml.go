package smapid

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"
	"github.com/goccy/go-yaml/token"

	"github.com/haobox/haobox/applets/fence_zvm/zvmsim"
	"github.com/haobox/haobox/platform/sizelimit"
)

// This file is a small YAML reader without reflection. The caller describes a mapping as a list of fields, each with a
// setter that stores its value. Errors are collected with their line and key path.

// reader reads one YAML file. It collects the faults, so that a person sees all
// of them at once.
type reader struct {
	name string
	// readFile reads a file that this one names.
	readFile func(name string) ([]byte, error)
	errs     []error
	// anchors has the values of the YAML anchors that resolve has passed so far, by name.
	anchors map[string]ast.Node
	// delays are the default for a simulated z/VM system whose entry in the file has none.
	delays zvmsim.Delays
}

// A setter reads the node at a path and stores what it finds.
type setter func(n ast.Node, path string)

// field is one key of a mapping.
type field struct {
	key string
	set setter
}

// parse returns the root of text, nil if it is empty.
func (r *reader) parse(text []byte) ast.Node {
	if err := sizelimit.Settings.Check(len(text)); err != nil {
		r.errs = append(r.errs, fmt.Errorf("%s: %w: %w", r.name, ErrConfigFile, err))
		return nil
	}
	file, err := parser.ParseBytes(text, 0)
	if err != nil {
		// A syntax error of the parser knows its line. It is matched by its methods, because importing the library's
		// package of errors would bring in reflection.
		var at interface {
			GetToken() *token.Token
			GetMessage() string
		}
		hasPlace := errors.As(err, &at) && at.GetToken() != nil && at.GetToken().Position != nil
		if hasPlace {
			r.errs = append(r.errs,
				fmt.Errorf("%s:%d: %w: %s", r.name, at.GetToken().Position.Line, ErrConfigFile, at.GetMessage()))
		} else {
			r.errs = append(r.errs, fmt.Errorf("%s: %w: %w", r.name, ErrConfigFile, err))
		}
		return nil
	}
	switch {
	case len(file.Docs) > 1:
		r.addError(file.Docs[1].Body, "", "there is a second document; only one is read")
		return nil
	case len(file.Docs) == 0:
		return nil
	}
	return file.Docs[0].Body
}

// addError notes a fault at n.
func (r *reader) addError(n ast.Node, path, format string, args ...any) {
	line := 0
	if n != nil {
		if t := n.GetToken(); t != nil && t.Position != nil {
			line = t.Position.Line
		}
	}
	if path != "" {
		path += ": "
	}
	r.errs = append(r.errs,
		fmt.Errorf("%s:%d: %w: %s%s", r.name, line, ErrConfigFile, path, fmt.Sprintf(format, args...)))
}

// resolve follows anchors, aliases and tags to the value itself, and remembers each anchor. It returns nil for YAML's
// null, and after an error.
func (r *reader) resolve(n ast.Node, path string) ast.Node {
	// An alias may stand for another one; a chain longer than this is a loop.
	const longestChain = 10
	for range longestChain {
		switch v := n.(type) {
		case *ast.AnchorNode:
			if v.Name != nil {
				if r.anchors == nil {
					r.anchors = map[string]ast.Node{}
				}
				r.anchors[v.Name.String()] = v.Value
			}
			n = v.Value
		case *ast.AliasNode:
			target, ok := r.anchors[v.Value.String()]
			if !ok {
				r.addError(n, path, "nothing above is called &%s", v.Value.String())
				return nil
			}
			n = target
		case *ast.TagNode:
			n = v.Value
		case *ast.NullNode:
			return nil
		default:
			return n
		}
	}
	r.addError(n, path, "it stands for itself")
	return nil
}

// mapping passes the value of each key of n to the setter of its field. An unknown key is an error, but a missing one
// is not.
func (r *reader) mapping(n ast.Node, path string, fields []field) {
	v := r.resolve(n, path)
	if v == nil {
		return
	}
	pairs, ok := pairsOf(v)
	if !ok {
		r.addError(n, path, "it is %s, not keys with values", kind(v))
		return
	}
	known := make([]string, len(fields))
	for i, f := range fields {
		known[i] = f.key
	}
	for _, p := range pairs {
		key := scalarText(p.Key)
		if i := slices.Index(known, key); i >= 0 {
			fields[i].set(p.Value, strings.TrimPrefix(path+"."+key, "."))
		} else {
			r.addError(p.Key, path, "unknown key %q; known are %s", key, strings.Join(known, ", "))
		}
	}
}

// keys returns a setter that reads a mapping with these fields.
func (r *reader) keys(fields []field) setter {
	return func(n ast.Node, path string) { r.mapping(n, path, fields) }
}

// pairsOf returns the keys and values of n; ok is false if it is not a mapping.
func pairsOf(n ast.Node) (pairs []*ast.MappingValueNode, ok bool) {
	switch n := n.(type) {
	case *ast.MappingNode:
		return n.Values, true
	case *ast.MappingValueNode:
		return []*ast.MappingValueNode{n}, true
	}
	return nil, false
}

// isMapping reports whether n has keys.
func (r *reader) isMapping(n ast.Node, path string) bool {
	_, ok := pairsOf(r.resolve(n, path))
	return ok
}

// list reads every item with each; a single value is a list of one.
func (r *reader) list(each setter) setter {
	return func(n ast.Node, path string) {
		switch v := r.resolve(n, path).(type) {
		case nil: // Null is an empty list.
		case *ast.SequenceNode:
			for i, item := range v.Values {
				each(item, fmt.Sprintf("%s[%d]", path, i))
			}
		default:
			each(n, path)
		}
	}
}

// kind names what a node is, without its text, which can be a password.
func kind(n ast.Node) string {
	switch n.(type) {
	case nil:
		return "empty"
	case *ast.MappingNode, *ast.MappingValueNode:
		return "a mapping"
	case *ast.SequenceNode:
		return "a list"
	}
	return "a single value"
}

// scalarText returns the text of a scalar as it was written, so that a name such as 0012 does not become a number.
func scalarText(n ast.Node) string {
	switch v := n.(type) {
	case nil:
		return ""
	case *ast.StringNode:
		return v.Value
	case *ast.LiteralNode:
		if v.Value == nil {
			return ""
		}
		return v.Value.Value
	}
	if t := n.GetToken(); t != nil {
		return t.Value
	}
	return ""
}

// textNode is a scalar that does not come from a file.
func textNode(text string) ast.Node {
	return ast.String(token.New(text, text, &token.Position{}))
}

// scalar passes the text of a single value to take, and notes its error.
func (r *reader) scalar(take func(text string) error) setter {
	return func(n ast.Node, path string) {
		switch v := r.resolve(n, path); v.(type) {
		case nil, *ast.MappingNode, *ast.MappingValueNode, *ast.SequenceNode:
			r.addError(n, path, "it is %s, not a single value", kind(v))
		default:
			if err := take(scalarText(v)); err != nil {
				r.addError(n, path, "%v", err)
			}
		}
	}
}

// value converts a single value and stores it if it is valid.
func value[T any](r *reader, to *T, convert func(string) (T, error)) setter {
	return r.scalar(func(text string) error {
		v, err := convert(text)
		if err == nil {
			*to = v
		}
		return err
	})
}

func (r *reader) str(to *string) setter {
	return value(r, to, func(s string) (string, error) { return s, nil })
}

func (r *reader) boolean(to *bool) setter {
	return value(r, to, func(s string) (bool, error) {
		switch strings.ToLower(s) {
		case "true", "yes", "on":
			return true, nil
		case "false", "no", "off":
			return false, nil
		}
		return false, fmt.Errorf("%q is not true or false", s)
	})
}

func (r *reader) integer(to *int, least, most int) setter {
	return value(r, to, func(s string) (int, error) {
		v, err := strconv.Atoi(s)
		inRange := least <= v && v <= most
		if err != nil || !inRange {
			return 0, fmt.Errorf("%q is not a number from %d to %d", s, least, most)
		}
		return v, nil
	})
}

func (r *reader) duration(to *time.Duration) setter {
	return value(r, to, func(s string) (time.Duration, error) {
		v, err := time.ParseDuration(s)
		if err != nil || v < 0 {
			return 0, fmt.Errorf("%q is not a duration such as 1.5s or 300ms", s)
		}
		return v, nil
	})
}

func (r *reader) strings(to *[]string) setter {
	return r.list(r.scalar(func(s string) error {
		*to = append(*to, s)
		return nil
	}))
}

// ErrConfigFile is the cause of every error about a configuration file.
var ErrConfigFile = errors.New("bad configuration")
