package codec

import (
	"fmt"
	"reflect"
	"slices"
	"strconv"
	"time"
)

// The CBOR library knows nothing of our limits on texts and times, of the versions of the protocol, or of the rules,
// which are conditions for all decoded values of one type. A walk through the value applies them. Before a value is
// encoded, it is inspected, and a copy is trimmed if that has found something. After decoding, it is verified.

// mode says what a walk does.
type mode uint8

const (
	// inspect fails for whatever cannot be sent as it is, and changes nothing.
	inspect mode = iota
	// trim cuts off whatever cannot be sent. It first copies all that the value refers to, so the original is intact.
	trim
	// verify fails as inspect does, and also applies the rules.
	verify
)

// pass is one walk through a value.
type pass struct {
	mode    mode
	version uint8
}

// walker walks through values of one type. It is nil if there is nothing to do for that type.
type walker func(reflect.Value, pass) error

// walk runs the walker for the type of v, which is made on first use.
func (c *Codec) walk(v reflect.Value, p pass) error {
	cached, ok := c.walkers.Load(v.Type())
	if !ok {
		cached, _ = c.walkers.LoadOrStore(v.Type(), c.newWalker(v.Type()))
	}
	return cached.(walker).run(v, p)
}

func (w walker) run(v reflect.Value, p pass) error {
	if w == nil {
		return nil
	}
	return w(v, p)
}

// newWalker returns the walker for a type, including its rule.
func (c *Codec) newWalker(t reflect.Type) walker {
	content := c.contentWalker(t)
	i := slices.IndexFunc(c.opt.Rules, func(r Rule) bool { return r.of == t })
	if i < 0 {
		return content
	}
	return func(v reflect.Value, p pass) error {
		if err := content.run(v, p); err != nil || p.mode != verify {
			return err
		}
		return c.opt.Rules[i].check(v)
	}
}

// contentWalker returns the walker for a type without its rule. The codec does not support recursive types.
func (c *Codec) contentWalker(t reflect.Type) walker {
	switch kind := t.Kind(); {
	case t == reflect.TypeFor[time.Time]():
		return walkTime
	case kind == reflect.String && c.opt.MaxText > 0:
		return c.walkText
	case kind == reflect.Pointer, kind == reflect.Interface:
		return c.walkReference
	case kind == reflect.Slice:
		return listWalker(c.newWalker(t.Elem()))
	case kind == reflect.Struct:
		return c.structWalker(t)
	}
	return nil
}

// walkTime keeps a time within the years that RFC 3339 has.
func walkTime(v reflect.Value, p pass) error {
	t, _ := reflect.TypeAssert[time.Time](v)
	year := t.UTC().Year()
	nearest := min(max(year, 0), 9999)
	if year == nearest {
		return nil
	}
	if p.mode != trim {
		return fmt.Errorf("the year %d is out of range", year)
	}
	v.Set(reflect.ValueOf(time.Date(nearest, 1, 1, 0, 0, 0, 0, time.UTC)))
	return nil
}

func (c *Codec) walkText(v reflect.Value, p pass) error {
	if v.Len() <= c.opt.MaxText {
		return nil
	}
	if p.mode != trim {
		return fmt.Errorf("a text of %d bytes exceeds the limit of %d", v.Len(), c.opt.MaxText)
	}
	v.SetString(v.String()[:c.opt.MaxText])
	return nil
}

// walkReference follows a pointer or an interface.
func (c *Codec) walkReference(v reflect.Value, p pass) error {
	if v.IsNil() {
		return nil
	}
	// The library can only decode into an interface that holds a *T. verify replaces that pointer with the T.
	target := reflect.Indirect(v.Elem())
	if p.mode == trim {
		target = copyOf(target)
	}
	err := c.walk(target, p)
	if v.Kind() == reflect.Interface && p.mode != inspect {
		v.Set(target)
	} else if p.mode == trim {
		v.Set(target.Addr())
	}
	return err
}

// copyOf returns a shallow copy of v that can be set.
func copyOf(v reflect.Value) reflect.Value {
	c := reflect.New(v.Type()).Elem()
	c.Set(v)
	return c
}

func listWalker(element walker) walker {
	if element == nil {
		return nil
	}
	return func(v reflect.Value, p pass) error {
		if p.mode == trim {
			v.Set(reflect.AppendSlice(reflect.Zero(v.Type()), v)) // This copies the elements.
		}
		for i := range v.Len() {
			if err := element(v.Index(i), p); err != nil {
				return err
			}
		}
		return nil
	}
}

func (c *Codec) structWalker(t reflect.Type) walker {
	var indexes []int
	var walkers []walker
	for i := range t.NumField() {
		if w := c.fieldWalker(t.Field(i)); w != nil {
			indexes, walkers = append(indexes, i), append(walkers, w)
		}
	}
	if walkers == nil {
		return nil
	}
	return func(v reflect.Value, p pass) error {
		for i, w := range walkers {
			if err := w(v.Field(indexes[i]), p); err != nil {
				return err
			}
		}
		return nil
	}
}

// fieldWalker returns the walker for a field. It keeps the field out of the versions before its tag "since".
func (c *Codec) fieldWalker(f reflect.StructField) walker {
	if !f.IsExported() || f.Tag.Get("cbor") == "-" {
		return nil
	}
	content := c.newWalker(f.Type)
	tag, versioned := f.Tag.Lookup("since")
	if !versioned {
		return content
	}
	since, err := strconv.Atoi(tag)
	must(err) // A bad tag is a mistake in our own declarations, so this panics.
	return func(v reflect.Value, p pass) error {
		if int(p.version) >= since {
			return content.run(v, p)
		}
		if p.mode == trim {
			v.SetZero()
		} else if !v.IsZero() {
			return fmt.Errorf("version %d has no field %s", p.version, f.Name)
		}
		return nil
	}
}
