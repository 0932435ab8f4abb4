package luci

import (
	"crypto/rand"
	"net/http"

	"github.com/haobox/haobox/internal/console/luci/access"
)

// route is an address. Without a method in its pattern it shows a form and takes it.
type route struct {
	pattern string
	needs   access.Permission
	serve   func(*request) error
}

// routes returns every address of luci, with the permission that it needs. tools/browser reads this table.
func routes() []route {
	const c = "/cluster/{cluster}/"
	return []route{
		{"/login", access.Public, (*request).loginPage},
		{"GET /unlock", access.Public, (*request).unlockPage},
		{"GET " + oidcPath, access.Public, (*request).beginOIDC},
		{"GET " + CallbackPath, access.Public, (*request).finishOIDC},
		{"POST /logout", access.Public, (*request).logout},
		{"/", access.LoggedIn, func(*request) error { return errNotFound }},
		{"GET /{$}", access.LoggedIn, (*request).homePage},
		{"GET /cluster/{$}", access.LoggedIn, (*request).managePage},
		{"GET /events", access.LoggedIn, (*request).events},
		{"GET /about", access.LoggedIn, (*request).aboutPage},
		{"/preferences", access.LoggedIn, (*request).preferencesPage},
		{"/tokens", access.LoggedIn, (*request).tokensPage},
		{"POST /tokens/revoke", access.LoggedIn, (*request).revokeToken},
		{"/create", access.CreateCluster, (*request).createPage},
		{"/import", access.ImportCluster, (*request).importPage},
		{"GET /admin", access.Administer, (*request).usersPage},
		{"/admin/add", access.Administer, (*request).addUserPage},
		{"/admin/add-group", access.Administer, (*request).addGroupPage},
		{"GET /admin/logins", access.Administer, (*request).loginsPage},
		{"POST /admin/logins/end", access.Administer, (*request).endLoginsAction},
		{"/admin/users/{name}", access.Administer, (*request).userPage},
		{"POST /admin/users/{name}/delete", access.Administer, (*request).deleteUser},
		{"GET /admin/audit", access.Administer, (*request).auditPage},
		{"GET /admin/audit.jsonl", access.Administer, (*request).auditDownload},

		{"GET " + c + "{$}", access.View, (*request).overviewPage},
		{"GET " + c + "timeline", access.View, (*request).timelinePage},
		{"GET " + c + "logs", access.View, (*request).logsPage},
		{"GET " + c + "doctor", access.View, (*request).doctorPage},
		{"GET " + c + "nodes", access.View, (*request).nodesPage},
		{"GET " + c + "nodes/{name}", access.View, (*request).nodePage},
		{"GET " + c + "fences", access.View, (*request).fencesPage},
		{"GET " + c + "fences/{name}", access.View, (*request).fencePage},
		{"GET " + c + "failovers", access.View, (*request).domainsPage},
		{"GET " + c + "resources", access.View, (*request).resourcesPage},
		{"GET " + c + "services", access.View, (*request).servicesPage},
		{"GET " + c + "services/{name}", access.View, (*request).servicePage},
		{"GET " + c + "versions", access.View, (*request).versionsPage},
		{"GET " + c + "versions/{name}", access.View, (*request).versionPage},
		{"GET " + c + "cluster.conf", access.View, (*request).downloadConfig},
		{"GET " + c + "cluster-with-passwords.conf", access.Administer, (*request).downloadWholeConfig},
		{"GET " + c + "alerts", access.View, (*request).alertsPage},
		{"GET " + c + "drills", access.View, (*request).drillsPage},
		{"POST " + c + "dismiss", access.View, (*request).dismissTask},

		{c + "configure/{name}", access.Configure, (*request).configurePage},
		{c + "edit/{name}", access.Configure, (*request).editPage},
		{c + "secret", access.Configure, (*request).secretPage},
		{"POST " + c + "delete", access.Configure, (*request).deleteElement},
		{"POST " + c + "move", access.Configure, (*request).moveElement},
		{"POST " + c + "versions/{name}", access.Configure, (*request).restoreVersion},
		{c + "upload", access.Configure, (*request).uploadPage},
		{"GET " + c + "review", access.Configure, (*request).reviewPage},
		{"POST " + c + "discard", access.Configure, (*request).discard},
		{"POST " + c + "apply", access.Configure, (*request).apply},
		{"POST " + c + "sync", access.Configure, (*request).syncNodes},
		{"POST " + c + "service-action", access.RunSomeService, (*request).serviceAction},
		{"POST " + c + "promote", access.RunSomeService, (*request).promoteAction},
		{"POST " + c + "node-action", access.RunNodes, (*request).nodeAction},
		{"POST " + c + "fence-check", access.RunNodes, (*request).checkFencing},
		{"POST " + c + "test-alerts", access.RunNodes, (*request).testAlerts},
		{c + "drill", access.RunNodes, (*request).drillPage},
		{"POST " + c + "stop-drill", access.RunNodes, (*request).stopDrill},
		{"POST " + c + "forget-drills", access.RunNodes, (*request).forgetDrills},
		{c + "disarm", access.RunNodes, (*request).disarmPage},
		{"POST " + c + "arm", access.RunNodes, (*request).arm},
		{"POST " + c + "unlock", access.RunServices, (*request).unlockServices},
		{"POST " + c + "restore-file", access.Configure, (*request).restoreFile},
		{"GET " + c + "report", access.Configure, (*request).reportPage},
		{"GET " + c + "report.tar.gz", access.Configure, (*request).downloadReport},
		{"POST " + c + "new-key", access.ChangeNodes, (*request).newKey},
		{c + "setup", access.ChangeNodes, (*request).setupPage},
		{"POST " + c + "give-up", access.RemoveCluster, (*request).giveUp},
		{c + "add-nodes", access.ChangeNodes, (*request).addNodesPage},
		{c + "connect", access.ChangeNodes, (*request).connectPage},
		{"POST " + c + "delete-nodes", access.ChangeNodes, (*request).deleteNodes},
		{"GET " + c + "trust", access.ChangeNodes, (*request).trustPage},
		{"POST " + c + "revoke", access.ChangeNodes, (*request).revokeTrust},
		{"POST " + c + "remove", access.RemoveCluster, (*request).removeCluster},
	}
}

func (s *Server) handler() http.Handler {
	mux := http.NewServeMux()
	serveAssets(mux)
	for _, to := range routes() {
		to = inTurn(to)
		mux.HandleFunc(to.pattern, func(w http.ResponseWriter, req *http.Request) {
			(&request{Request: req, w: w, s: s, status: http.StatusOK, nonce: rand.Text(), connection: req.Context()}).
				handle(to)
		})
	}
	return http.NewCrossOriginProtection().Handler(limitBodies(mux))
}
