// Package luci is the web console: one HTTPS server for many clusters. It talks to
// ricci on the nodes through package client. Its rules are in docs/design.md.
//
// Where to look:
//
//	routes.go request.go           every address with the permission that it needs, and the way of a request
//	handlers.go                    the types that serve a request: groups of pages, and the parts that they use
//	authorize.go                   who may do what
//	login.go user.go admin.go      logins, users, and the pages that manage them
//	account.go group.go oidc.go    who a user is, and for how long
//	lockout.go revoke.go           which changes of users and groups are refused
//	operations.go api.go tokens.go the API: its addresses, the way of a request, and who may send one
//	forward.go job.go              how an operation of the node API gets to a node
//	press.go api_nodes.go          how a button and the API call one
//	audit*.go                      who did what, with which result, and how that is searched
//	strangers.go browsers.go       limits for strangers, and reverse proxies
//	cluster.go snapshot.go task.go what luci knows of a cluster, and what it waits for
//	bounds.go                      how much memory a cluster may take
//	enroll.go handover.go          how a node becomes known: by its password, or by "haobox cluster luci enable"
//	incidents.go remedies.go       what needs a person, and the buttons for it
//	form.go change.go apply.go     from a form to ccs commands to a new cluster.conf
//	transaction.go membership.go   how the cluster gets a new cluster.conf, or loses and gains nodes
//	overview.go matrix.go timeline.go logs.go diagnosis.go   the pages that explain
//	events.go update.go            how a page follows its cluster
//	fencing.go services.go configure.go nodes.go   the tabs and their forms
//
// Package lucihost puts a Server together from sysaccount, hostcert and lucistate.
package luci

import (
	"context"
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"crypto/sha256"
	"crypto/tls"
	"html/template"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/haobox/haobox/internal/util/gate"
	"github.com/haobox/haobox/platform"
	"github.com/haobox/haobox/platform/sizelimit"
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
	// That can reset PAM's count of wrong passwords, so it is done only after the user has given the right one.
	SystemAccount func(ctx context.Context, user string, rules bool) (Account, error)
	// SystemMembers returns the members that the system lists for a group. It fails if there is no such group.
	SystemMembers func(ctx context.Context, group string) ([]string, error)
	// CertificateWarning returns what is wrong with the certificate that browsers get, or nil. It may be nil itself.
	CertificateWarning func() error
	// OIDC is nil without a provider of OpenID Connect.
	OIDC *OIDC
}

// Server is the console. It is safe for concurrent use.
type Server struct {
	*commonState
	*accountStore
	*fleet
	templates *template.Template
	// sent remembers the pages that browsers have, so that a live update sends only the lines that have changed.
	sent sentPages
	// room bounds the connections.
	room gate.Room
}

// commonState is what all parts of luci share: its state folder, its audit log and its lifetime.
type commonState struct {
	Options
	auditLog *auditLog
	// cipher encrypts the texts that browsers carry for luci. Its key is random, and ends with the process.
	cipher cipher.AEAD
	// ctx ends with Serve. Before Serve it is nil, and no cluster is watched.
	ctx context.Context
	// workers are the goroutines that end with ctx.
	workers sync.WaitGroup
}

// accountStore has the users, groups, logins and tokens. It knows clusters only by their names.
type accountStore struct {
	*commonState
	guesses gate.Guesses
	// hashing bounds the password checks that run at a time. Browsers that have logged in before use hashingKnown
	// instead, so that clients who guess passwords cannot hold them up.
	hashing, hashingKnown slots
	browserKey            func() (string, error)
	relying               relyingParty
	tokens                tokenState
	// usersMu is held while the file of a user changes.
	usersMu sync.Mutex

	mu     sync.Mutex
	logins map[[sha256.Size]byte]*login
}

// fleet has the clusters that luci watches.
type fleet struct {
	*commonState
	// accounts is needed to take away the permissions for a cluster or a service that no longer exists.
	accounts *accountStore
	// changes fires when any cluster changes.
	changes signal
	// enrolling is held while clusters or nodes are added or removed.
	enrolling sync.Mutex

	clustersMu sync.Mutex
	clusters   map[string]*cluster
}

// These limits of the web server are our choice.
const (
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
	shared := &commonState{
		Options: o, auditLog: newAuditLog(), cipher: must(cipher.NewGCMWithRandomNonce(must(aes.NewCipher(key[:])))),
	}
	accounts := &accountStore{
		commonState: shared, hashing: make(slots, strangersHashing), hashingKnown: make(slots, knownHashing),
		relying: relyingParty{exchanges: make(slots, maxExchanges), usedNonces: map[string]time.Time{}},
		logins:  map[[sha256.Size]byte]*login{},
	}
	s := &Server{
		commonState: shared, accountStore: accounts,
		fleet:     &fleet{commonState: shared, accounts: accounts, clusters: map[string]*cluster{}},
		templates: must(template.ParseFS(embedded, "templates/*.html")),
	}
	s.room.Shared = o.Proxies.Has
	s.browserKey = sync.OnceValues(s.loadBrowserKey)
	return s
}

func (s *commonState) now() time.Time { return s.Env.Clock.Now() }

// Serve watches the clusters and answers browsers on l, with TLS, until ctx
// ends; then it returns nil. Call it once, and not after Import.
func (s *Server) Serve(ctx context.Context, l net.Listener, config *tls.Config) error {
	// Repeated refusals go into the audit log as one line with a count. The scan loop writes the counts that are due,
	// and this writes the rest.
	defer s.writeFoldedCounts(allCounts)
	defer s.workers.Wait()
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	s.ctx = ctx
	s.scan()
	s.workers.Go(func() { s.watchLogins(ctx) })
	s.workers.Go(func() { s.keepAuditIndex(ctx) })
	s.workers.Go(func() {
		for s.Env.Clock.Sleep(ctx, scanInterval) == nil {
			s.scan()
			s.writeFoldedCounts(dueCounts)
		}
	})
	// Load the key now, so that a failure is logged once. luci then works with a key that is not stored.
	_, err := s.browserKey()
	s.warn("keep the key for known browsers", err)
	web := &http.Server{
		Handler: s.classifyConnection(s.withAPI(s.handler())), ConnContext: withPlace, Protocols: onlyHTTP1(),
		MaxHeaderBytes:    sizelimit.LuciHeaders.Max(),
		ReadHeaderTimeout: headerLimit, ReadTimeout: readLimit, WriteTimeout: actionLimit + writeLimit,
		// Every browser that does not know the certificate causes a line.
		ErrorLog: slog.NewLogLogger(s.Env.Log.Handler(), slog.LevelDebug),
	}
	context.AfterFunc(ctx, func() { web.Close() })
	// web.Serve always returns an error. After the end of ctx, that only says that the server was closed.
	if err := web.Serve(tls.NewListener(s.room.Listener(l), config)); ctx.Err() == nil {
		return err
	}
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
