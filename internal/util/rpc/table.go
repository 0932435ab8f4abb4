package rpc

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"reflect"
	"slices"

	"github.com/haobox/haobox/internal/util/access"
)

// Row is an operation with its handler.
type Row struct {
	Spec
	// In and Out are the types of the input and the output.
	In, Out reflect.Type

	// handle takes the result of Decode, which is a pointer to an In.
	handle func(ctx context.Context, in any) (any, error)
}

// Handle returns the row in which handler carries out the operation. Its context ends with the limit of the
// operation, or when the client has gone.
func (o Operation[In, Out]) Handle(handler func(context.Context, In) (Out, error)) Row {
	return Row{
		Spec: Spec(o), In: reflect.TypeFor[In](), Out: reflect.TypeFor[Out](),
		handle: func(ctx context.Context, in any) (any, error) { return handler(ctx, *in.(*In)) },
	}
}

// Decode returns a pointer to the input. An unknown field is an error with the code Invalid, so that a typo cannot
// select a default.
func (r Row) Decode(input json.RawMessage) (any, error) {
	in := reflect.New(r.In).Interface()
	if len(input) == 0 {
		return in, nil
	}
	d := json.NewDecoder(bytes.NewReader(input))
	d.DisallowUnknownFields()
	if err := d.Decode(in); err != nil {
		return nil, Errorf(Invalid, "read the input of %s: %v", r.Name, err)
	}
	return in, nil
}

// Target returns what an input acts on. It returns "" if the input is invalid or not Targeted.
func (r Row) Target(input json.RawMessage) string {
	in, _ := r.Decode(input) // After an error, in is nil, which is not Targeted.
	if t, ok := in.(Targeted); ok {
		return t.Target()
	}
	return ""
}

// RootOnly reports whether only root on a node may call the operation, and no console such as luci. That is also so
// for an operation that names no permission.
func (r Row) RootOnly() bool { return r.Permission == access.Root || r.Permission == "" }

// Table is the Endpoint that runs handlers in this process.
type Table []Row

// Find returns the row of an operation. The error has the code Unsupported.
func (t Table) Find(name string) (Row, error) {
	i := slices.IndexFunc(t, func(r Row) bool { return r.Name == name })
	if i < 0 {
		return Row{}, Errorf(Unsupported, "there is no operation %.80q; check its name, or update haobox", name)
	}
	return t[i], nil
}

// Call implements Endpoint. Its error is always nil, because a refusal or a failure is part of the reply.
func (t Table) Call(ctx context.Context, r Request, progress func(string)) (Reply, error) {
	row, err := t.Find(r.Operation)
	if err != nil {
		return Refuse(err), nil
	}
	if row.RootOnly() && r.Console != "" {
		return Refuse(Errorf(Forbidden, "only root on a node may use %s; run the command there", row.Name)), nil
	}
	// A guest is a client that is not trusted yet, such as a machine that wants to join. Guests may call only the
	// operations for guests, and nobody else may call those.
	if row.Guests != r.Guest.IsValid() {
		return Refuse(Errorf(Forbidden, "%s is not available to this kind of client", row.Name)), nil
	}
	in, err := row.Decode(r.Input)
	if err != nil {
		return Refuse(err), nil
	}
	// Through its context, the handler learns who is calling, and reports its progress until it has returned.
	c := &call{origin: r.Origin, answers: r.Answers, progress: progress}
	defer c.end()
	ctx, cancel := context.WithTimeout(context.WithValue(ctx, callKey{}, c), row.TimeLimit())
	defer cancel()
	out, failure := row.handle(ctx, in)
	output, encodeErr := json.Marshal(out)
	if err := errors.Join(failure, encodeErr); err != nil {
		// A handler that fails may still have a partial result, so the output is sent too.
		return Reply{Output: output, Error: Refuse(err).Error}, nil
	}
	return Reply{Output: output}, nil
}
