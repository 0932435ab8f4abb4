// This file serves the operations of operations.go. It shares authorize, the audit log and the admission with the
// pages, but takes only a token and never a cookie, so another site cannot make a browser call it. The admission
// bounds how many requests for one cluster have their turn at a time.
//
// Many operations reuse the handler of a page: the JSON input is turned into a posted form (fillForm), and the page
// that the handler shows is turned into an answer or an error (answerWith).

package luci

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"

	"github.com/haobox/haobox/applets/haobox/nodeapi"
	"github.com/haobox/haobox/applets/haobox/nodeapi/clusterops"
	"github.com/haobox/haobox/applets/luci/webapi"
	"github.com/haobox/haobox/applets/ricci"
	"github.com/haobox/haobox/applets/ricci/client"
	"github.com/haobox/haobox/conf"
	"github.com/haobox/haobox/conf/config"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/internal/util/rpc"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
)

// operation is an address of the API.
type operation struct {
	// id names it in conf/openapi.json. pattern is GET or POST, and a path below webapi.Prefix.
	id, pattern, summary string
	// pages are the patterns of the routes that it stands for. It needs the permission of the first.
	pages []string
	// in is a struct: the body of a POST, or the query of a GET. out is the answer, or nil for a file.
	in, out reflect.Type
	// run gets a pointer to in. If it is nil, the handler of the first page gets in as a form.
	run func(r *request, in any) (any, error)
}

// none is the input of an operation that has none.
type none = struct{}

// action is an operation that posts the form of a page, so the two cannot differ.
func action[In any](id, pattern, summary string, pages ...string) operation {
	return operation{
		id: id, pattern: pattern, summary: summary, pages: pages,
		in: reflect.TypeFor[In](), out: reflect.TypeFor[webapi.Outcome](),
	}
}

// typed is an operation with a handler of its own.
func typed[H handler[H], In, Out any](
	id, pattern, summary string, run func(H, In) (Out, error), pages ...string,
) operation {
	return operation{
		id: id, pattern: pattern, summary: summary, pages: pages,
		in: reflect.TypeFor[In](), out: reflect.TypeFor[Out](),
		run: func(r *request, in any) (any, error) { return run(as[H](r), *in.(*In)) },
	}
}

// download is an operation whose page sends a file.
func download[In any](id, pattern, summary string, pages ...string) operation {
	return operation{id: id, pattern: pattern, summary: summary, pages: pages, in: reflect.TypeFor[In]()}
}

// page returns the route whose permission the operation needs. Each operation must name an existing route first.
func (o operation) page() route {
	all := routes()
	return all[slices.IndexFunc(all, func(to route) bool { return to.pattern == o.pages[0] })]
}

// route returns the route that serves the operation for a request.
func (o operation) route(r apiRequest) route {
	to := o.page()
	return route{to.pattern, to.needs, func(*request) error { return r.serveCall(o, to) }}
}

// apiCall is what a request to the API has beyond one for a page.
type apiCall struct {
	token  *token
	answer any
	// readOnly marks a request that changes nothing, although it may be a POST.
	readOnly bool
	// streamed says that the answer has been sent.
	streamed bool
	// running has the IDs of the jobs that go on after the request.
	running []string
	// body and named are for the audit log. named has the fields that say what the call is about, or is nil.
	body  *bodyHead
	named url.Values
	// setups are the jobs for new nodes that the request has started.
	setups []*job
}

// withAPI serves the API, and leaves all other addresses to pages.
func (s *Server) withAPI(pages http.Handler) http.Handler {
	mux := http.NewServeMux()
	mux.HandleFunc("GET "+webapi.Prefix+"/openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, conf.OpenAPI) // The client may be gone.
	})
	handle := func(pattern string, routeOf func(apiRequest) route) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, req *http.Request) {
			r := s.newRequest(w, req).forAPI()
			r.api = &apiCall{body: &bodyHead{ReadCloser: req.Body}}
			r.Body = r.api.body
			r.handleCall(routeOf(r))
		})
	}
	for _, o := range operations() {
		handle(strings.Replace(o.pattern, " ", " "+webapi.Prefix, 1), o.route)
	}
	table := nodeapi.Operations()
	handle(webapi.Prefix+nodePattern, func(r apiRequest) route { return r.nodeRoute(table) })
	// Any other address gets the route "/", which answers "not found".
	handle("/", action[none]("", "", "", "/").route)
	return http.HandlerFunc(func(w http.ResponseWriter, req *http.Request) {
		if strings.HasPrefix(req.URL.Path, "/api/") {
			mux.ServeHTTP(w, req)
		} else {
			pages.ServeHTTP(w, req)
		}
	})
}

func (r apiRequest) handleCall(to route) {
	r.to = to
	h := r.w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Cache-Control", "no-store")
	r.Form, r.PostForm = url.Values{}, url.Values{} // The body is JSON. serveCall fills the form from it.
	err := r.dispatchCall(to)
	// A handler of a page may show its failure as a notice and return nil. It then sets r.failure itself.
	r.failure = cmp.Or(err, r.failure)
	r.recordOutcome()
	if r.api.streamed || h.Get("Content-Disposition") != "" {
		return // The answer has begun. If a download has failed, the client sees that bytes are missing.
	}
	if r.failure != nil {
		r.api.answer = r.describeFailure()
	}
	h.Set("Content-Type", "application/json")
	// The call may have used up the time for writing. If no new deadline can be set, the old one stays.
	_ = http.NewResponseController(r.w).SetWriteDeadline(r.s.now().Add(writeLimit))
	r.w.WriteHeader(r.status)
	out := json.NewEncoder(r.w)
	out.SetEscapeHTML(false)
	_ = out.Encode(r.api.answer) // The client may be gone.
}

// dispatchCall checks the token and the permission, waits for the request's turn, and serves the route.
func (r apiRequest) dispatchCall(to route) error {
	if err := r.signIn().identifyByToken(); err != nil {
		return err
	}
	if place, ok := r.Context().Value(placeKey{}).(*gate.Conn); ok {
		place.Known(r.user.Name) // The limit on connections now counts this one for the user, not for a stranger.
	}
	err := r.authorize(to.needs)
	if err == nil && r.exceedsTokenLimit() {
		err = errForbidden
	}
	if err != nil {
		return err
	}
	ctx := r.Context()
	if r.acts() { // A change goes on if the client leaves, so it gets the context of the server.
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(r.s.ctx, actionLimit)
		defer cancel()
	}
	r.Request = r.WithContext(client.WithUser(ctx, r.user.Name))
	return inTurn(to).serve(r.request)
}

// exceedsTokenLimit reports whether a token that is limited to a role tries a change that is not meant for it. Some
// changes need no permission, such as making another token, so authorize alone would let them through.
func (r apiRequest) exceedsTokenLimit() bool {
	if !r.acts() || r.user.limit == "" {
		return false
	}
	// A viewer's token may change nothing. One with another role may change only a cluster, and nothing in luci.
	return r.scope.c == nil || r.user.limit == "viewer"
}

// serveCall reads the input, and runs the operation. It has its turn, and the body has arrived.
func (r apiRequest) serveCall(o operation, to route) (err error) {
	in := reflect.New(o.in)
	// The route "/" gets all unknown addresses. recordArrival or its page answers "not found", whatever the input is.
	if err := r.readInput(in); err != nil && to.pattern != "/" {
		return &webapi.Error{Kind: webapi.Invalid, Text: "read the request: " + err.Error()}
	}
	r.noteInput(in.Interface())
	fillForm(r.PostForm, in.Elem())
	// The handlers of pages look for a name in the address, too.
	r.Form, r.URL.RawQuery = r.PostForm, url.Values{"name": r.PostForm["name"]}.Encode()
	if err := r.recordArrival(); err != nil {
		return err
	}
	if o.run == nil {
		if err := to.serve(r.request); err != nil {
			return err
		}
		return r.awaitTasks()
	}
	answer, err := o.run(r.request, in.Interface())
	if err == nil {
		r.api.answer, err = r.withoutSecrets(answer)
	}
	return err
}

// jsonName returns the key of a field in JSON, and whether the field may be missing.
func jsonName(f reflect.StructField) (name string, optional bool) {
	name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
	return name, options != ""
}

// readInput reads the body or the query into the struct that in points to. It refuses what it does not know: a
// mistyped "check" must not apply a change.
func (r apiRequest) readInput(in reflect.Value) error {
	into := []any{in.Interface()}
	if r.posted() {
		into = nil // The body has the whole input, so readQuery refuses any parameter.
		body := json.NewDecoder(platform.TextReader(sizelimit.APIBody.Reader(r.Body)))
		body.DisallowUnknownFields()
		if err := body.Decode(in.Interface()); err != nil && err != io.EOF {
			return errors.New(quoted(err.Error(), maxQuoted))
		}
		_, err := body.Token()
		if errors.Is(err, sizelimit.ErrExceeded) {
			return err
		}
		if !errors.Is(err, io.EOF) {
			return errors.New("the body has more than one JSON value")
		}
	}
	if err := readQuery(r.URL.RawQuery, into...); err != nil {
		return err
	}
	for _, f := range reflect.VisibleFields(in.Elem().Type()) {
		name, optional := jsonName(f)
		value := in.Elem().FieldByIndex(f.Index)
		allowed := f.Tag.Get("enum")
		isTextOrList := f.Type.Kind() == reflect.String || f.Type.Kind() == reflect.Slice
		hosts, areHosts := reflect.TypeAssert[[]webapi.Host](value)
		switch {
		case f.Anonymous:
			continue // Its fields are visited one by one.
		case value.IsZero() && optional:
			continue
		case isTextOrList && value.Len() == 0:
			return fmt.Errorf("%s is missing", name)
		case allowed != "" && !slices.Contains(strings.Split(allowed, ","), value.String()):
			return fmt.Errorf("%s must be one of %s", name, allowed)
		case areHosts && len(hosts) > maxRows: // The form would leave these out, and those of the next case too.
			return fmt.Errorf("%s has more than %d entries", name, maxRows)
		case slices.ContainsFunc(hosts, func(h webapi.Host) bool { return strings.TrimSpace(h.Name) == "" }):
			return fmt.Errorf("an entry of %s has no name", name)
		}
	}
	return nil
}

// fillForm puts the fields of a struct that have the tag "form" into a form, as a browser would post it.
func fillForm(to url.Values, in reflect.Value) {
	for _, f := range reflect.VisibleFields(in.Type()) {
		name, value := f.Tag.Get("form"), in.FieldByIndex(f.Index)
		if name == "" || value.IsZero() {
			continue
		}
		switch v := reflect.Indirect(value).Interface().(type) {
		case bool:
			to.Set(name, tick(v))
		case []string:
			to[name] = v
		case []webapi.Host: // These become the rows of nodeRows. "trusted" has the certificates that the user accepts.
			for i, h := range v {
				n, row := Node{Host: cmp.Or(h.Host, h.Name), Port: cmp.Or(h.Port, ricci.Port)}, strconv.Itoa(i)
				to.Set("hostname"+row, h.Name)
				to.Set("password"+row, h.Password)
				to.Set("riccihost"+row, n.Host)
				to.Set("port"+row, strconv.Itoa(n.Port))
				to.Add("trusted", n.address()+" "+h.Fingerprint)
			}
		default:
			to.Set(name, fmt.Sprint(v))
		}
	}
}

// answerWith turns a page into the outcome of a call. Its notices and tables become notices. A page with a form is a
// question or a refusal, so it becomes an error: the input is invalid, or a confirmation is missing.
func (r apiRequest) answerWith(p *page) error {
	for _, n := range p.Notices {
		r.notify(n.Level, "%s", n.Text)
	}
	for _, c := range p.Cards {
		for _, n := range c.Notices {
			r.notify(n.Level, "%s", n.Text)
		}
		for _, row := range c.Rows {
			var words []string
			for _, x := range row {
				words = append(words, strings.Fields(x.Text+" "+x.Note)...)
			}
			r.notify(idle, "%s", strings.Join(words, " "))
		}
	}
	switch {
	case p.Form == nil || r.failure != nil:
		return nil
	case p.Form.Error != "":
		var faults []string
		for _, s := range p.Form.Sections {
			for _, f := range s.Fields {
				if f.Error != "" {
					faults = append(faults, f.Label+": "+f.Error)
				}
			}
		}
		return &webapi.Error{Kind: webapi.Invalid, Text: strings.Join(faults, " ")}
	case p.Form.Hidden.Has("trusted"):
		return &webapi.Error{Kind: webapi.Unconfirmed, Text: "no password was sent, " +
			`because a node has a different fingerprint; compare the notices with "ricci --fingerprint" on the nodes`}
	}
	warning := cmp.Or(p.Form.Intro, "Read the notices.")
	return &webapi.Error{Kind: webapi.Unconfirmed,
		Text: strings.TrimSuffix(p.Title, "?") + ". " + warning + ` Send "confirm": true to do it.`}
}

// awaitTasks waits until the tasks of an action have ended, or actionLimit is over, and sets r.api.answer. It first
// gives up the request's turn, so that other requests need not wait. A bad notice makes the call fail.
func (r apiRequest) awaitTasks() (err error) {
	r.scope.leaveTurn()
	out := webapi.Outcome{Notices: r.noticesSoFar(), Running: r.api.running}
	if out.Running != nil {
		r.status = http.StatusAccepted
	}
	for _, j := range r.api.setups {
		select {
		case <-j.ended:
			if j.err != nil {
				err = errors.Join(err, fmt.Errorf("%s: %s", j.task.Title, j.c.forAllUsers(sentence(j.err))))
			}
		case <-r.Context().Done():
			r.status = http.StatusAccepted
			out.Running = append(out.Running, j.id)
		}
	}
	r.api.answer = out
	if i := slices.IndexFunc(out.Notices, func(n webapi.Notice) bool { return n.Level == string(bad) }); i >= 0 {
		err = cmp.Or(err, r.failure, errors.New(out.Notices[i].Text))
	}
	return err
}

func (r apiRequest) noticesSoFar() []webapi.Notice {
	if r.login == nil {
		return nil
	}
	r.s.mu.Lock()
	defer r.s.mu.Unlock()
	return apiNotices(noticesOf(r.login.notices))
}

func apiNotices(all []notice) (out []webapi.Notice) {
	for _, n := range all {
		out = append(out, webapi.Notice{Level: string(n.Level), Text: n.Text})
	}
	return out
}

func invalid(err error) error { return &webapi.Error{Kind: webapi.Invalid, Text: err.Error()} }

var errorStatuses = map[rpc.Code]int{
	webapi.Invalid: http.StatusBadRequest, webapi.Unauthorized: http.StatusUnauthorized,
	webapi.Forbidden: http.StatusForbidden, webapi.NotFound: http.StatusNotFound, webapi.Failed: http.StatusConflict,
	webapi.Outdated: http.StatusPreconditionFailed, webapi.Unconfirmed: http.StatusPreconditionRequired,
	webapi.TooMany: http.StatusTooManyRequests, webapi.Unavailable: http.StatusServiceUnavailable,
	webapi.Unknown: http.StatusBadGateway, rpc.Unsupported: http.StatusNotFound,
}

func kindOf(err error) rpc.Code {
	is := func(causes ...error) bool {
		return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
	}
	switch {
	case is(errNoToken, errWrongToken, errNoLogin):
		return webapi.Unauthorized
	case is(errForbidden):
		return webapi.Forbidden
	case is(errNotFound):
		return webapi.NotFound
	case is(clusterops.ErrOutdated):
		return webapi.Outdated
	case is(errTokenGuessing, errGuessing, errRelaying):
		return webapi.TooMany
	case is(rpc.ErrUnreachable, errNoNode, errBusy, errAccountUnknown, errStillRunning):
		return webapi.Unavailable
	}
	return cmp.Or(rpc.CodeOf(err), webapi.Failed)
}

// describeFailure returns the body for r.failure, and sets the status.
func (r apiRequest) describeFailure() *webapi.Error {
	e, ok := errors.AsType[*webapi.Error](r.failure)
	if !ok {
		e = &webapi.Error{Kind: kindOf(r.failure), Text: r.failure.Error()}
	}
	// Do not mask the cluster's secrets in this text. It may repeat what the user has sent, so a viewer could send a
	// guessed password and see whether it comes back masked.
	e.Text, e.Notices = config.WithoutPasswords(e.Text), r.noticesSoFar()
	r.status = cmp.Or(errorStatuses[e.Kind], http.StatusConflict)
	if e.Kind == webapi.Unauthorized {
		r.w.Header().Set("WWW-Authenticate", "Bearer")
	}
	return e
}

// verbatimKeys are the keys of JSON whose values withoutSecrets leaves alone. Pages show these names as they are,
// and programs need them so. "xml" has been masked already, and "event" repeats what the user has asked.
var verbatimKeys = []string{
	"name", "node", "nodes", "cluster", "service", "object", "owner_name", "state", "level", "id", "xml", "event",
	"reviewed", "refused", "fingerprint", "word",
}

// withoutSecrets returns a copy of an answer in whose texts the secrets of the request's cluster are masked.
func (r apiRequest) withoutSecrets(answer any) (any, error) {
	text, err := json.Marshal(answer)
	if err != nil {
		return nil, err
	}
	copied := reflect.New(reflect.TypeOf(answer))
	if err := json.Unmarshal(text, copied.Interface()); err != nil {
		return nil, err
	}
	hide := func(text string) string { return text }
	if r.scope.state != nil {
		hide = r.scope.redact
	}
	hideTexts(copied, hide)
	return copied.Interface(), nil
}

// hideTexts applies hide to the free texts in a value. It makes nil lists and maps empty, because the OpenAPI
// description allows no null.
func hideTexts(v reflect.Value, hide func(string) string) {
	switch v.Kind() {
	case reflect.Pointer:
		hideTexts(v.Elem(), hide)
	case reflect.String:
		if v.Type() == reflect.TypeFor[string]() { // Other types of strings are keywords.
			v.SetString(hide(v.String()))
		}
	case reflect.Slice:
		if v.IsNil() {
			v.Set(reflect.MakeSlice(v.Type(), 0, 0))
		}
		for i := range v.Len() {
			hideTexts(v.Index(i), hide)
		}
	case reflect.Map:
		if v.IsNil() {
			v.Set(reflect.MakeMap(v.Type()))
		}
		for key, value := range v.Seq2() {
			entry := reflect.New(value.Type()).Elem()
			entry.Set(value)
			hideTexts(entry, hide)
			v.SetMapIndex(key, entry)
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			if !f.IsExported() {
				continue
			}
			name, _ := jsonName(f)
			isText := f.Type == reflect.TypeFor[string]() || f.Type == reflect.TypeFor[[]string]()
			if isText && slices.Contains(verbatimKeys, name) {
				hideTexts(value, func(text string) string { return text })
			} else {
				hideTexts(value, hide)
			}
		}
	}
}
