// This file has the batch, in which a client gives ricci work, and its XML form. The protocol is that of RHEL 6. Our
// additions have names that begin with "haobox_".

package ricci

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// Status is the progress of a batch or of one of its modules.
type Status int

// Statuses of batches and modules.
const (
	Done      Status = 0
	Scheduled Status = 1
	Running   Status = 2
	// Broken is a module that could not be run, or crashed.
	Broken Status = 3
	// Failed is a module whose function reported a failure, and a batch with a
	// module that is Broken or Failed.
	Failed Status = 4
	// Removed is a module that is not run because one before it failed.
	Removed Status = 5
)

// Ended reports whether nothing more happens.
func (s Status) Ended() bool { return s != Scheduled && s != Running }

// Batch is a list of modules to run one after the other. The first failure ends
// it.
type Batch struct {
	// ID is given by the server: 1 to 2147483647.
	ID      int
	Status  Status
	Modules []Module
	// Client says who gave it, for the log. The server sets it; only haobox has it.
	Client string
	// ClientName is the common name of the client's certificate, and User the person for whom it says it acts. The
	// server sets them too, for the history of cluster.conf.
	ClientName, User string
}

// Module is a step of a batch.
type Module struct {
	Name   string
	Status Status
	// Requests are what is to be done. When the module has run, Responses are in
	// their place.
	Requests  []Call
	Responses []Response
}

// Call is the call of a function of a module.
type Call struct {
	// API is the version of the module's interface, and Sequence identifies the call. They default to "1.0" and "1".
	API, Sequence string
	Function      string
	Vars          Vars
}

// Response is the answer to a Call.
type Response struct {
	Sequence string
	Function string
	// Vars have the results, and "success".
	Vars Vars
	// APIError says that the call was not understood; Crashed that the module
	// ended without an answer. There are no results then.
	APIError string
	Crashed  bool
}

// Task is a module with one call.
func Task(module, function string, vars ...Var) Module {
	return Module{Name: module, Status: Scheduled, Requests: []Call{{Function: function, Vars: vars}}}
}

// ErrorCode says why a function has failed, for the failures that a client acts on. It travels in the variable
// ErrorCodeVar, because the numbers in error_code are those of RHEL 6's modules.
type ErrorCode string

// ErrorCodeVar is the name of the variable with the ErrorCode.
const ErrorCodeVar = "haobox_error"

// The codes.
const (
	// CodeNoConfig means that the node has no cluster.conf. A file that cannot be read is another failure.
	CodeNoConfig ErrorCode = "no_config"
	// CodeNotRunning means that the cluster is not running on the node.
	CodeNotRunning ErrorCode = "not_running"
)

// ErrNoConfig is the error with CodeNoConfig.
var ErrNoConfig = errors.New("this node has no cluster.conf")

// NoFunction begins the APIError for a function that the node does not have. Such an answer cannot carry an
// ErrorCode, so clients recognize it by these words.
const NoFunction = "there is no function"

// FunctionError is a function of a module that failed.
type FunctionError struct {
	Function string
	// Number is the module's own, -1 for a general failure.
	Number int
	// Code is "" for most failures.
	Code ErrorCode
	Text string
}

func (e *FunctionError) Error() string { return e.Function + ": " + e.Text }

// Err returns why the function failed, nil if it did not.
func (r *Response) Err() error {
	ok, has := r.Vars.Bool("success")
	switch {
	case r.APIError != "":
		return &FunctionError{Function: r.Function, Number: -1, Text: "not understood: " + r.APIError}
	case r.Crashed || !has:
		return &FunctionError{Function: r.Function, Number: -1, Text: "ended without an answer: see the log of ricci"}
	case ok:
		return nil
	}
	e := &FunctionError{Function: r.Function, Number: -1, Text: r.Vars.String("error_description")}
	if n, has := r.Vars.Int("error_code"); has {
		e.Number = n
	}
	e.Code = ErrorCode(r.Vars.String(ErrorCodeVar))
	if e.Text == "" {
		e.Text = fmt.Sprintf("failed with error %d", e.Number)
	}
	return e
}

// Response returns the last answer of a batch that has ended, or the reason why
// the batch failed. b may be nil. A successful batch without any answer gives one that only says "success".
func (b *Batch) Response() (*Response, error) {
	if b == nil {
		return nil, BatchMissing
	}
	if !b.Status.Ended() {
		return nil, fmt.Errorf("batch %d has not finished", b.ID)
	}
	var last *Response
	for i := range b.Modules {
		m := &b.Modules[i]
		for j := range m.Responses {
			last = &m.Responses[j]
			if err := last.Err(); err != nil {
				return last, fmt.Errorf("%s: %w", m.Name, err)
			}
		}
		if m.Status != Done {
			return last, fmt.Errorf("module %q could not be run: see the log of ricci", m.Name)
		}
	}
	if last == nil {
		last = &Response{Vars: Vars{Bool("success", true)}}
	}
	return last, nil
}

// Element returns the batch as it is sent and stored. A client's new batch has no ID yet, and so gets no statuses.
func (b *Batch) Element() *xmldoc.Element {
	e := xmldoc.NewElement("batch")
	if b.ID != 0 {
		e.SetAttr("batch_id", strconv.Itoa(b.ID))
		e.SetAttr("status", strconv.Itoa(int(b.Status)))
	}
	if b.Client != "" {
		e.SetAttr("haobox_client", b.Client)
		e.SetAttr("haobox_client_name", b.ClientName)
		e.SetAttr("haobox_user", b.User)
	}
	for i := range b.Modules {
		m := &b.Modules[i]
		me := xmldoc.NewElement("module", "name", m.Name)
		if b.ID != 0 {
			me.SetAttr("status", strconv.Itoa(int(m.Status)))
		}
		for _, c := range m.Requests {
			me.Append(c.element())
		}
		for _, r := range m.Responses {
			me.Append(r.element())
		}
		e.Append(me)
	}
	return e
}

func (c *Call) element() *xmldoc.Element {
	e := xmldoc.NewElement("request", "API_version", cmp.Or(c.API, Version), "sequence", cmp.Or(c.Sequence, "1"))
	c.Vars.appendTo(e.Append(xmldoc.NewElement("function_call", "name", c.Function)))
	return e
}

func (r *Response) element() *xmldoc.Element {
	e := xmldoc.NewElement("response", "API_version", Version, "sequence", cmp.Or(r.Sequence, "1"))
	switch {
	case r.Crashed:
		e.Append(xmldoc.NewElement("internal_error"))
	case r.APIError != "":
		Vars{Strings("APIs", Version)}.appendTo(e.Append(xmldoc.NewElement("API_error", "description", r.APIError)))
	default:
		r.Vars.appendTo(e.Append(xmldoc.NewElement("function_response", "function_name", r.Function)))
	}
	return e
}

// ParseBatch reads a batch. What it does not know is left out.
func ParseBatch(e *xmldoc.Element) *Batch {
	b := &Batch{
		ID: number(e.Get("batch_id"), 0), Status: Status(number(e.Get("status"), int(Scheduled))),
		Client: e.Get("haobox_client"), ClientName: e.Get("haobox_client_name"), User: e.Get("haobox_user"),
	}
	for _, me := range e.ChildrenNamed("module") {
		m := Module{Name: me.Get("name"), Status: Status(number(me.Get("status"), int(Scheduled)))}
		for _, c := range me.Elements() {
			switch c.Name {
			case "request":
				call := Call{API: c.Get("API_version"), Sequence: c.Get("sequence")}
				if f := c.Child("function_call"); f != nil {
					call.Function, call.Vars = f.Get("name"), parseVars(f)
				}
				m.Requests = append(m.Requests, call)
			case "response":
				m.Responses = append(m.Responses, parseResponse(c))
			case "internal_error":
				m.Responses = append(m.Responses, Response{Crashed: true})
			}
		}
		b.Modules = append(b.Modules, m)
	}
	return b
}

func parseResponse(e *xmldoc.Element) Response {
	r := Response{Sequence: e.Get("sequence")}
	if f := e.Child("function_response"); f != nil {
		r.Function, r.Vars = f.Get("function_name"), parseVars(f)
	} else if f := e.Child("API_error"); f != nil {
		r.APIError = cmp.Or(f.Get("description"), "no reason given")
	} else {
		r.Crashed = true
	}
	return r
}

// number reads an int of 32 bits.
func number(s string, otherwise int) int {
	n, err := strconv.ParseInt(s, 10, 32)
	if err != nil {
		return otherwise
	}
	return int(n)
}
