package luci

import "github.com/haobox/haobox/applets/luci/webapi"

// operations returns the addresses of the API that belong to luci itself; api_nodes.go adds those of the node API.
// Each names the routes of routes.go that it stands for, and needs the permission of the first. TestAPI_HasEachPage
// fails for a route that has no address. After a change, run "go generate ./conf".
//
// There are three kinds. An action posts the form of a page, a typed operation has a handler of its own, and a
// download returns a file. The arguments are the ID, the address, the summary, the handler if any, and the routes.
func operations() []operation {
	const (
		// These begin the addresses of a cluster in the API.
		get, post = "GET /clusters/{cluster}", "POST /clusters/{cluster}"
		// These begin the routes of a cluster's pages. A route without a method both shows a form and takes it.
		formRoute           = "/cluster/{cluster}/"
		getRoute, postRoute = "GET " + formRoute, "POST " + formRoute
		// These are the values for the argument of changePermissions.
		give, takeAway = true, false
	)
	return []operation{
		typed("getAbout", "GET /about", "Get luci's release, and the token of this request.",
			accountPages.getAbout, "GET /about"),
		action[webapi.Preferences]("setPreferences", "POST /preferences", "Change the user's own settings.",
			"/preferences"),
		typed("listTokens", "GET /tokens", "List the user's tokens, or for an administrator those of all users.",
			func(r accountPages, _ none) ([]webapi.Token, error) { return r.ownTokens(), nil }, "/tokens"),
		typed("addToken", "POST /tokens", "Create a token that expires with this one.",
			accountPages.makeToken, "/tokens"),
		action[webapi.ByID]("revokeToken", "POST /tokens/revoke", "Revoke a token.", "POST /tokens/revoke"),

		typed("listUsers", "GET /users", "List users and groups.", accountPages.listUsers, "GET /admin"),
		action[webapi.NewUser]("addUser", "POST /users", "Add a user.", "/admin/add"),
		action[webapi.NewGroup]("addGroup", "POST /groups", "Add a group.", "/admin/add-group"),
		action[webapi.UserChange]("changeUser", "POST /users/{name}", "Lock a user, or set the password.",
			"/admin/users/{name}"),
		typed("grant", "POST /users/{name}/grant", "Give permissions to a user or a group.",
			changePermissions(give), "/admin/users/{name}"),
		typed("revoke", "POST /users/{name}/revoke", "Take permissions from a user or a group.",
			changePermissions(takeAway), "/admin/users/{name}"),
		action[webapi.Confirmation]("deleteUser", "POST /users/{name}/delete", "Delete a user or a group.",
			"POST /admin/users/{name}/delete"),
		typed("listLogins", "GET /logins", "List the browsers that are logged in.",
			accountPages.listLogins, "GET /admin/logins"),
		action[webapi.LoginEnd]("endLogins", "POST /logins/end", "End logins.", "POST /admin/logins/end"),
		typed("searchAudit", "GET /audit", "Search the audit log.", accountPages.listAudit, "GET /admin/audit"),
		download[none]("downloadAudit", "GET /audit.jsonl", "Get the whole audit log.", "GET /admin/audit.jsonl"),

		typed("listClusters", "GET /clusters", "List the clusters that the user may see, the worst first.",
			clusterAnswers.listClusters, "GET /{$}", "GET /cluster/{$}"),
		action[webapi.NewCluster]("createCluster", "POST /clusters", "Create a cluster.", "/create"),
		action[webapi.Hosts]("importCluster", "POST /import", "Add an existing cluster.", "/import"),
		action[webapi.Confirmation]("removeCluster", post+"/remove", "Remove the cluster from luci.",
			postRoute+"remove"),

		typed("listTasks", get+"/tasks", "List the running and failed tasks.",
			clusterAnswers.listTasks, getRoute+"{$}"),
		action[webapi.TaskID]("dismissTask", post+"/tasks/dismiss", "Dismiss a task that has failed.",
			postRoute+"dismiss"),

		typed("listContacts", get+"/nodes", "List the nodes that luci talks to.",
			clusterAnswers.listContacts, getRoute+"nodes"),
		typed("listDaemons", get+"/nodes/{name}/daemons", "List the daemons of a node.",
			clusterAnswers.listDaemons, getRoute+"nodes/{name}"),
		action[webapi.SetupRetry]("retrySetup", post+"/setup", "Retry the failed setups.", formRoute+"setup"),
		action[webapi.Confirmation]("giveUp", post+"/give-up", "Undo a cluster whose creation has failed.",
			postRoute+"give-up"),
		action[webapi.NewNodes]("addNodes", post+"/nodes", "Add nodes to the cluster.",
			formRoute+"add-nodes"),
		action[webapi.Hosts]("connectNodes", post+"/nodes/connect", "Let luci talk to nodes of the cluster.",
			formRoute+"connect"),

		download[none]("getConfigWithPasswords", get+"/cluster-with-passwords.conf",
			"Get cluster.conf as it is. The audit log notes that.", getRoute+"cluster-with-passwords.conf"),
	}
}
