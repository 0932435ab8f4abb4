// Package ricci has the messages of ricci, the node agent of the Red Hat
// cluster suite, for its server and its clients: envelopes, batches, variables
// and status codes, as XML documents that follow each other on a connection.
//
//	c := ricci.NewConn(conn) // TLS, with a client certificate
//	hello, err := c.Hello()
//	if !hello.Authenticated {
//		hello, err = c.Do(&ricci.Request{Function: ricci.Authenticate, Password: password})
//	}
//	answer, err := c.Do(ricci.Run("cluster", "get_cluster.conf"))
//	response, err := answer.Batch.Response()
//	conf := response.Vars.XML("cluster.conf")
//
// It opens no connections, and sets no deadlines: that is up to the caller.
package ricci

import (
	"errors"
	"fmt"
	"strconv"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

const (
	// Port is ricci's TCP port.
	Port = 11111
	// Version is that of all messages.
	Version = "1.0"
)

// Functions of a Request.
const (
	Authenticate   = "authenticate"
	Unauthenticate = "unauthenticate"
	ListModules    = "list_modules"
	ProcessBatch   = "process_batch"
	BatchReport    = "batch_report"
)

// Replaces is a variable that haobox adds to the function set_cluster.conf. It names the version to replace. If the
// node has a different version, nothing is written.
const Replaces = "replaces"

// KeepNewer is a boolean that haobox adds to set_cluster.conf: nothing is written if the node has a higher version for
// the same cluster. The sender may have been away, and have an old file.
const KeepNewer = "keep_newer"

// Force is a boolean of set_cluster_version and of set_cluster.conf: the file comes into force whatever the preflight
// finds, and is not rolled back.
const Force = "force"

// ChangeCluster is a boolean of set_cluster.conf: a person wants this node to take the file of another cluster.
const ChangeCluster = "change_cluster"

// Code is the result of a request: the "success" attribute of an answer.
type Code int

// Codes of an answer.
const (
	OK                     Code = 0
	VersionMissing         Code = 1 // or a version other than 1.0
	VersionUnsupported     Code = 2
	FunctionMissing        Code = 3
	FunctionUnknown        Code = 4
	AuthenticationRequired Code = 5
	InternalError          Code = 6
	AuthenticationFailed   Code = 10
	BatchMissing           Code = 11
	BatchUnknown           Code = 12 // also a batch whose end was reported before
	ModuleMissing          Code = 13
	ModuleFailure          Code = 14
	// OtherCluster and OtherOrigin are haobox's own. They say that Request.Cluster or Request.Origin does not fit.
	OtherCluster Code = 20
	OtherOrigin  Code = 21
)

// TooManyGuesses is a Code of haobox. After too many wrong passwords, this one was not checked.
const TooManyGuesses Code = 29

// Error returns the text of a code other than OK. In these texts, "it" is the server.
func (c Code) Error() string {
	switch c {
	case VersionMissing, VersionUnsupported:
		return "it does not speak version " + Version + " of the protocol"
	case FunctionMissing, FunctionUnknown:
		return "it does not know this request"
	case AuthenticationRequired:
		return "it does not know this client: authenticate first"
	case InternalError:
		return "it has an internal error: see its log"
	case AuthenticationFailed:
		return "wrong password"
	case TooManyGuesses:
		return `too many wrong passwords, so this one was not checked: try again later, or see --unlock in ricci(8)`
	case BatchMissing, ModuleMissing:
		return "the request is empty"
	case BatchUnknown:
		return "it does not know this batch, or has already reported its result"
	case ModuleFailure:
		return "a module failed"
	case OtherCluster:
		return "it belongs to another cluster"
	case OtherOrigin:
		return "its cluster does not include the node that the cluster.conf was read from"
	}
	return "it returned the unknown code " + strconv.Itoa(int(c))
}

// Hello describes a server in its greeting and in each answer. All but
// Authenticated is empty for clients that have not authenticated.
type Hello struct {
	Authenticated bool
	Hostname      string
	// Cluster and Alias are from cluster.conf, "" without one.
	Cluster, Alias string
	// OS is the name of the operating system that luci, the web console, expects. RealOS is the true name, which only
	// haobox sends.
	OS, RealOS string
	XenHost    bool
}

// Element is the greeting.
func (h *Hello) Element() *xmldoc.Element {
	e := xmldoc.NewElement("ricci", "version", Version, "authenticated", strconv.FormatBool(h.Authenticated))
	if h.Hostname != "" { // It is empty for a client that has not authenticated.
		e.SetAttr("hostname", h.Hostname)
		e.SetAttr("clustername", h.Cluster)
		e.SetAttr("clusteralias", h.Alias)
		e.SetAttr("os", h.OS)
		e.SetAttr("haobox_os", h.RealOS)
		e.SetAttr("xen_host", strconv.FormatBool(h.XenHost))
	}
	return e
}

// Request is a message from a client.
type Request struct {
	Function string
	Password string // for Authenticate
	BatchID  int    // for BatchReport
	// Batch is for ProcessBatch. With Async it is answered at once, and
	// BatchReport tells how it goes; otherwise when it is done.
	Batch *Batch
	Async bool
	// Origin is the node whose cluster.conf has led the client here. A node whose cluster does not have it refuses.
	Origin string
	// Cluster is the name of the cluster that the client means. The original's clients leave it empty.
	Cluster string
	// User is the person for whom the client acts, such as a user of luci. It is the client's word, and only logged.
	User string
}

// Run is the request to run one function of a module, and to answer with its
// result.
func Run(module, function string, vars ...Var) *Request {
	return &Request{Function: ProcessBatch, Batch: &Batch{Modules: []Module{Task(module, function, vars...)}}}
}

// Element is the request's document.
func (r *Request) Element() *xmldoc.Element {
	e := xmldoc.NewElement("ricci", "version", Version, "function", r.Function)
	e.Set("password", r.Password, "haobox_origin", r.Origin, "haobox_cluster", r.Cluster, "haobox_user", r.User)
	if r.BatchID != 0 {
		e.SetAttr("batch_id", strconv.Itoa(r.BatchID))
	}
	if r.Function == ProcessBatch {
		e.SetAttr("async", strconv.FormatBool(r.Async))
	}
	if r.Batch != nil {
		e.Append(r.Batch.Element())
	}
	return e
}

// ParseRequest reads a request, whose element is named "ricci". It does not
// know which functions there are.
func ParseRequest(e *xmldoc.Element) (*Request, Code) {
	r := &Request{
		Function: e.Get("function"), Password: e.Get("password"), Async: e.Get("async") == "true",
		Origin: e.Get("haobox_origin"), Cluster: e.Get("haobox_cluster"), User: e.Get("haobox_user"),
	}
	switch {
	case e.Get("version") != Version:
		return r, VersionMissing
	case r.Function == "":
		return r, FunctionMissing
	case r.Function == BatchReport:
		id, err := strconv.ParseInt(e.Get("batch_id"), 10, 32)
		if err != nil || id < 1 {
			return r, BatchUnknown
		}
		r.BatchID = int(id)
	case r.Function == ProcessBatch:
		b := e.Child("batch")
		if b == nil {
			return r, BatchMissing
		}
		r.Batch = ParseBatch(b)
		if len(r.Batch.Modules) == 0 {
			return r, ModuleMissing
		}
	}
	return r, OK
}

// Answer is a server's reply to a Request.
type Answer struct {
	Hello
	Code Code
	// Batch is the answer to ProcessBatch and BatchReport, Modules that to
	// ListModules.
	Batch   *Batch
	Modules []string
}

// Element is the answer's document.
func (a *Answer) Element() *xmldoc.Element {
	e := a.Hello.Element()
	e.SetAttr("success", strconv.Itoa(int(a.Code)))
	for _, m := range a.Modules {
		e.Append(xmldoc.NewElement("module", "name", m))
	}
	if a.Batch != nil {
		e.Append(a.Batch.Element())
	}
	return e
}

// ParseAnswer reads an answer or a greeting. It returns an error if the server has
// dismissed this client.
func ParseAnswer(e *xmldoc.Element) (*Answer, error) {
	if e.Name != "ricci" {
		return nil, dismissal(e)
	}
	a := &Answer{Hello: Hello{
		Authenticated: e.Get("authenticated") == "true",
		Hostname:      e.Get("hostname"), Cluster: e.Get("clustername"), Alias: e.Get("clusteralias"),
		OS: e.Get("os"), RealOS: e.Get("haobox_os"), XenHost: e.Get("xen_host") == "true",
	}}
	if s, has := e.Attr("success"); has {
		n, err := strconv.ParseInt(s, 10, 16)
		if err != nil {
			return nil, fmt.Errorf("ricci returned success=%.20q, which is not a number", s)
		}
		a.Code = Code(n)
	}
	for _, m := range e.ChildrenNamed("module") {
		a.Modules = append(a.Modules, m.Get("name"))
	}
	if b := e.Child("batch"); b != nil {
		a.Batch = ParseBatch(b)
	}
	return a, nil
}

// ReasonAttr is the attribute of <bye> that names the limit which a request has exceeded.
const ReasonAttr = "haobox_reason"

// dismissal explains a document with which a server ends the conversation, by the name of its root.
func dismissal(e *xmldoc.Element) error {
	switch e.Name {
	case "SSL_required":
		return errors.New("ricci requires TLS")
	case "Clients_SSL_certificate_required":
		return errors.New("ricci requires a client certificate")
	case "Timeout_reached_without_valid_XML_request":
		return errors.New("ricci waited too long for a request")
	case "bye":
		if reason := e.Get(ReasonAttr); reason != "" {
			return fmt.Errorf("ricci closed the connection: %.200q", reason)
		}
		return errors.New("ricci closed the connection")
	}
	return fmt.Errorf("this is not ricci: it answers with <%.40s>", e.Name)
}
