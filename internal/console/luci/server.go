// Package luci is the web console: one HTTPS server for many clusters. It talks to
// ricci on the nodes through package client. The design is in docs/adr/0043.
//
// Where to look:
//
//	server.go                  every address, with the permission that it needs
//	login.go user.go admin.go  who may do what
//	audit.go auditfile.go      who did what
//	gate.go browsers.go        limits for strangers, and reverse proxies
//	account.go group.go oidc.go  who a user is, and for how long
//	cluster.go task.go         what luci knows of a cluster, and what it waits for
//	bounds.go                  how much memory a cluster may take
//	enroll.go                  the only way for a node to become known
//	form.go change.go apply.go from a form to ccs commands to a new cluster.conf
//	fencing.go services.go configure.go nodes.go   the tabs and their forms
//	overview.go history.go     the pages that explain
package luci

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"errors"
	"fmt"
	"html/template"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/haobox/haobox/internal/console/ricci/client"
	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/platform"
)

// Options are what a Server needs.
type Options struct {
	Env platform.Env
	// Dir is the state folder in Env.FS. It must exist.
	Dir string
	// Certificate is what luci shows to ricci.
	Certificate *tls.Certificate
	// Dial connects to a node.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// Proxies are the peers whose X-Forwarded headers count.
	Proxies gate.Proxies
	// Idle ends a login that is not used for this long.
	Idle time.Duration
	// SystemPassword checks the password of a system account. An error means that it
	// could not find out.
	SystemPassword func(ctx context.Context, user, password string) (bool, error)
	// SystemAccount describes a system account. With rules it also asks whether the account may log in now.
	// That can reset PAM's count of wrong passwords, so it is never done for a stranger.
	SystemAccount func(ctx context.Context, user string, rules bool) (Account, error)
	// OIDC is nil without a provider of OpenID Connect.
	OIDC *OIDC
}

// Server is the console. It is safe for concurrent use.
type Server struct {
	Options
	templates *template.Template
	cipher    cipher.AEAD
	hashing   slots
	relying   relyingParty
	// changes fires when any cluster changes.
	changes signal
	// workers are the goroutines of all clusters.
	workers sync.WaitGroup

	auditLog *auditLog

	room    gate.Room
	guesses gate.Guesses
	// hashingKnown is hashing for known browsers, which strangers cannot fill.
	hashingKnown slots
	browserKey   func() (string, error)

	usersMu sync.Mutex
	// enrolling is held while clusters or nodes are added or removed.
	enrolling sync.Mutex

	mu sync.Mutex
	// life ends with Serve. Before Serve it is nil, and no cluster is watched.
	life     context.Context
	clusters map[string]*cluster
	logins   map[[sha256.Size]byte]*login
}

// Limits of the web server, all ours.
const (
	maxHeader   = 32 << 10
	maxBody     = 256 << 10
	headerLimit = 10 * time.Second
	readLimit   = 30 * time.Second
	// writeLimit bounds sending a page or an event.
	writeLimit = time.Minute
	// actionLimit bounds a posted action. It goes on if the browser leaves.
	actionLimit = 5 * time.Minute
	// scanInterval is how soon luci finds a cluster that the command line has added.
	scanInterval = 2 * time.Second
)

// must is for errors that only a bug in this package can cause.
func must[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}

// New returns a server that does nothing until one of its methods is called.
func New(o Options) *Server {
	key := sha256.Sum256([]byte(rand.Text()))
	s := &Server{
		Options: o, hashing: make(slots, strangersHashing), hashingKnown: make(slots, knownHashing),
		auditLog:  newAuditLog(),
		relying:   relyingParty{exchanges: make(slots, maxExchanges), spent: map[string]time.Time{}},
		cipher:    must(cipher.NewGCMWithRandomNonce(must(aes.NewCipher(key[:])))),
		templates: must(template.ParseFS(embedded, "templates/*.html")),
		clusters:  map[string]*cluster{}, logins: map[[sha256.Size]byte]*login{},
	}
	s.room.Shared, s.browserKey = o.Proxies.Has, sync.OnceValues(s.loadBrowserKey)
	return s
}

func (s *Server) now() time.Time { return s.Env.Clock.Now() }

// Serve watches the clusters and answers browsers on l, with TLS, until ctx
// ends; then it returns nil. Call it once, and not after Import.
func (s *Server) Serve(ctx context.Context, l net.Listener, config *tls.Config) error {
	defer s.countRefusals(true)
	defer s.workers.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	s.life = ctx
	s.scan()
	s.workers.Go(func() { s.watchLogins(ctx) })
	s.workers.Go(func() {
		for s.Env.Clock.Sleep(ctx, scanInterval) == nil {
			s.scan()
			s.countRefusals(false)
		}
	})
	_, err := s.browserKey()
	s.warn("keep the key for known browsers", err)
	web := &http.Server{
		Handler: s.place(s.handler()), ConnContext: withPlace, Protocols: onlyHTTP1(), MaxHeaderBytes: maxHeader,
		ReadHeaderTimeout: headerLimit, ReadTimeout: readLimit, WriteTimeout: actionLimit + writeLimit,
		// Every browser that does not know the certificate causes a line.
		ErrorLog: slog.NewLogLogger(s.Env.Log.Handler(), slog.LevelDebug),
	}
	context.AfterFunc(ctx, func() { web.Close() })
	if err := web.Serve(tls.NewListener(s.room.Listener(l), config)); ctx.Err() == nil {
		return err
	}
	return nil
}

// route is an address. Without a method in its pattern it shows a form and takes it.
type route struct {
	pattern string
	needs   permission
	serve   func(*request) error
}

func routes() []route {
	const c = "/cluster/{cluster}/"
	return []route{
		{"/login", public, (*request).loginPage},
		{"GET /unlock", public, (*request).unlockPage},
		{"GET " + oidcPath, public, (*request).beginOIDC},
		{"GET " + CallbackPath, public, (*request).finishOIDC},
		{"POST /logout", public, (*request).logout},
		{"/", loggedIn, func(*request) error { return errNotFound }},
		{"GET /{$}", loggedIn, (*request).homePage},
		{"GET /cluster/{$}", loggedIn, (*request).managePage},
		{"GET /events", loggedIn, (*request).events},
		{"GET /about", loggedIn, (*request).aboutPage},
		{"/preferences", loggedIn, (*request).preferencesPage},
		{"/create", mayCreate, (*request).createPage},
		{"/import", mayImport, (*request).importPage},
		{"GET /admin", mayAdminister, (*request).usersPage},
		{"/admin/add", mayAdminister, (*request).addUserPage},
		{"/admin/add-group", mayAdminister, (*request).addGroupPage},
		{"GET /admin/logins", mayAdminister, (*request).loginsPage},
		{"POST /admin/logins/end", mayAdminister, (*request).endLoginsAction},
		{"/admin/users/{name}", mayAdminister, (*request).userPage},
		{"POST /admin/users/{name}/delete", mayAdminister, (*request).deleteUser},
		{"GET /admin/audit", mayAdminister, (*request).auditPage},
		{"GET /admin/audit.jsonl", mayAdminister, (*request).auditDownload},

		{"GET " + c + "{$}", mayView, (*request).overviewPage},
		{"GET " + c + "timeline", mayView, (*request).timelinePage},
		{"GET " + c + "logs", mayView, (*request).logsPage},
		{"GET " + c + "doctor", mayView, (*request).doctorPage},
		{"GET " + c + "nodes", mayView, (*request).nodesPage},
		{"GET " + c + "nodes/{name}", mayView, (*request).nodePage},
		{"GET " + c + "fences", mayView, (*request).fencesPage},
		{"GET " + c + "fences/{name}", mayView, (*request).fencePage},
		{"GET " + c + "failovers", mayView, (*request).domainsPage},
		{"GET " + c + "resources", mayView, (*request).resourcesPage},
		{"GET " + c + "services", mayView, (*request).servicesPage},
		{"GET " + c + "services/{name}", mayView, (*request).servicePage},
		{"GET " + c + "versions", mayView, (*request).versionsPage},
		{"GET " + c + "versions/{name}", mayView, (*request).versionPage},
		{"POST " + c + "dismiss", mayView, (*request).dismissTask},

		{c + "configure/{name}", mayConfigure, (*request).configurePage},
		{c + "edit/{name}", mayConfigure, (*request).editPage},
		{c + "secret", mayConfigure, (*request).secretPage},
		{"POST " + c + "delete", mayConfigure, (*request).deleteElement},
		{"POST " + c + "move", mayConfigure, (*request).moveElement},
		{"POST " + c + "versions/{name}", mayConfigure, (*request).restoreVersion},
		{"GET " + c + "review", mayConfigure, (*request).reviewPage},
		{"POST " + c + "discard", mayConfigure, (*request).discard},
		{"POST " + c + "apply", mayConfigure, (*request).apply},
		{"POST " + c + "sync", mayConfigure, (*request).syncNodes},
		{"POST " + c + "service-action", mayRunSome, (*request).serviceAction},
		{"POST " + c + "node-action", mayRunNodes, (*request).nodeAction},
		{"POST " + c + "fence-check", mayRunNodes, (*request).checkFencing},
		{c + "add-nodes", mayChangeNodes, (*request).addNodesPage},
		{c + "connect", mayChangeNodes, (*request).connectPage},
		{"POST " + c + "delete-nodes", mayChangeNodes, (*request).deleteNodes},
		{"GET " + c + "trust", mayChangeNodes, (*request).trustPage},
		{"POST " + c + "revoke", mayChangeNodes, (*request).revokeTrust},
		{"POST " + c + "remove", mayRemove, (*request).removeCluster},
	}
}

func (s *Server) handler() http.Handler {
	mux := http.NewServeMux()
	serveAssets(mux)
	for _, to := range routes() {
		to = inTurn(to)
		mux.HandleFunc(to.pattern, func(w http.ResponseWriter, req *http.Request) {
			(&request{Request: req, w: w, s: s, status: http.StatusOK, nonce: rand.Text()}).handle(to)
		})
	}
	return http.NewCrossOriginProtection().Handler(http.MaxBytesHandler(mux, maxBody))
}

// request is one request with everything that luci knows about it.
type request struct {
	*http.Request
	w      http.ResponseWriter
	s      *Server
	nonce  string
	status int
	user   *user
	login  *login
	// c is the cluster of the address, and state what luci knew of it at the start.
	c     *cluster
	state *snapshot
	// spent counts the bytes of the page's links.
	spent atomic.Int64
	// did is the action for the audit log, and failure why it did not work.
	did     string
	failure error
	// recorded is the last line that record has written.
	recorded auditEntry
}

// refusal is an error that can be a constant.
type refusal string

func (r refusal) Error() string { return string(r) }

const (
	errNotFound  = refusal("this does not exist, or you are not allowed to see it")
	errForbidden = refusal("you do not have the permission for this; a luci administrator can give it to you")
)

func (r *request) posted() bool { return r.Method == http.MethodPost }

func (r *request) may(p permission) bool { return r.user.may(p, r.PathValue("cluster")) }

func (r *request) handle(to route) {
	h := r.w.Header()
	h.Set("Content-Security-Policy", "default-src 'none'; script-src 'nonce-"+r.nonce+"'; style-src 'self'; "+
		"img-src 'self'; connect-src 'self'; form-action 'self'; base-uri 'none'; frame-ancestors 'none'")
	h.Set("X-Content-Type-Options", "nosniff")
	h.Set("Referrer-Policy", "same-origin")
	h.Set("Cache-Control", "no-store")
	if err := r.dispatch(to); err != nil {
		r.failure = err
		r.showError(err)
	}
	r.conclude()
}

func (r *request) dispatch(to route) error {
	if err := r.ParseForm(); err != nil {
		return fmt.Errorf("cannot read the form: %w", err)
	}
	if to.needs == public {
		return to.serve(r)
	}
	if !r.identify() {
		return r.askLogin()
	}
	if err := r.authorize(to.needs); err != nil {
		return r.refuse(to, err)
	}
	if r.posted() {
		ctx, cancel := context.WithTimeout(r.s.life, actionLimit)
		defer cancel()
		r.Request = r.WithContext(ctx)
	}
	r.Request = r.WithContext(client.WithUser(r.Context(), r.user.Name))
	if err := r.resume(); err != nil {
		return err
	}
	if err := r.admit(to); err != nil {
		return err
	}
	return to.serve(r)
}

func (r *request) authorize(needs permission) error {
	if name := r.PathValue("cluster"); name != "" {
		c := r.s.cluster(name)
		if c == nil || !r.may(mayView) {
			return errNotFound
		}
		r.c, r.state = c, c.snapshot()
	}
	if !r.may(needs) {
		return errForbidden
	}
	return nil
}

func (r *request) showError(err error) {
	p := &page{Title: "That Did Not Work", Notices: []notice{{bad, sentence(err)}}, Cards: r.typed()}
	r.status = http.StatusConflict
	switch {
	case errors.Is(err, errNotFound):
		r.status, p.Title = http.StatusNotFound, "Not Found"
	case errors.Is(err, errForbidden):
		r.status, p.Title = http.StatusForbidden, "Not Allowed"
	}
	if err := r.show(p); err != nil {
		http.Error(r.w, err.Error(), http.StatusInternalServerError)
	}
}

func (r *request) redirect(to string) error {
	r.w.Header().Set("Location", to)
	r.w.WriteHeader(http.StatusSeeOther)
	return nil
}

// slots limits how many goroutines do something at a time.
type slots chan struct{}

func (s slots) take(ctx context.Context) error {
	select {
	case s <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (s slots) release() { <-s }
