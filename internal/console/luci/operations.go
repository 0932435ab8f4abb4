package luci

import "github.com/haobox/haobox/internal/console/webapi"

// operations returns every address of the API. Each names the routes of routes.go that it stands for, and needs
// the permission of the first. TestAPI_HasEachPage fails for a route that none names. After a change, run
// "go generate ./conf".
func operations() []operation {
	const (
		get, post = "GET /clusters/{cluster}", "POST /clusters/{cluster}"
		// These begin the patterns of routes.
		c           = "/cluster/{cluster}/"
		shown, sent = "GET " + c, "POST " + c
	)
	return []operation{
		typed("getAbout", "GET /about", "Get luci's release, and the token of this request.",
			(*request).getAbout, "GET /about"),
		action[webapi.Preferences]("setPreferences", "POST /preferences", "Change the user's own settings.",
			"/preferences"),
		typed("listTokens", "GET /tokens", "List the user's tokens, or for an administrator those of all users.",
			func(r *request, _ none) ([]webapi.Token, error) { return r.ownTokens(), nil }, "/tokens"),
		typed("addToken", "POST /tokens", "Make a token that ends with this one.", (*request).makeToken, "/tokens"),
		action[webapi.ByID]("revokeToken", "POST /tokens/revoke", "Revoke a token.", "POST /tokens/revoke"),

		typed("listUsers", "GET /users", "List users and groups.", (*request).listUsers, "GET /admin"),
		action[webapi.NewUser]("addUser", "POST /users", "Add a user.", "/admin/add"),
		action[webapi.NewGroup]("addGroup", "POST /groups", "Add a group.", "/admin/add-group"),
		action[webapi.UserChange]("changeUser", "POST /users/{name}", "Lock a user, or set the password.",
			"/admin/users/{name}"),
		typed("grant", "POST /users/{name}/grant", "Give permissions to a user or a group.",
			changePermissions(true), "/admin/users/{name}"),
		typed("revoke", "POST /users/{name}/revoke", "Take permissions from a user or a group.",
			changePermissions(false), "/admin/users/{name}"),
		action[webapi.Confirmation]("deleteUser", "POST /users/{name}/delete", "Delete a user or a group.",
			"POST /admin/users/{name}/delete"),
		typed("listLogins", "GET /logins", "List the browsers that are logged in.",
			(*request).listLogins, "GET /admin/logins"),
		action[webapi.LoginEnd]("endLogins", "POST /logins/end", "End logins.", "POST /admin/logins/end"),
		typed("searchAudit", "GET /audit", "Search the audit log.", (*request).listAudit, "GET /admin/audit"),
		download("downloadAudit", "GET /audit.jsonl", "Get the whole audit log.", "GET /admin/audit.jsonl"),

		typed("listClusters", "GET /clusters", "List the clusters that the user may see, the worst first.",
			(*request).listClusters, "GET /{$}", "GET /cluster/{$}"),
		action[webapi.NewCluster]("createCluster", "POST /clusters", "Create a cluster.", "/create"),
		action[webapi.Hosts]("importCluster", "POST /import", "Add a cluster that exists.", "/import"),
		action[webapi.Confirmation]("removeCluster", post+"/remove", "Remove the cluster from luci.", sent+"remove"),

		typed("getHealth", get+"/health", `Get problems, nodes and services, as "haobox status" shows them.`,
			(*request).getHealth, shown+"{$}"),
		typed("getStatus", get+"/status", "Get nodes and services as rgmanager knows them.",
			(*request).getStatus, shown+"services"),
		typed("getWhy", get+"/why", "Say why a service is where it is, or what has happened to a node.",
			(*request).getWhy, shown+"services/{name}"),
		typed("getPlan", get+"/plan", "Say what would happen after an event. Nothing is done.",
			(*request).getPlan, shown+"{$}"),
		typed("getTimeline", get+"/timeline", "List the latest events, oldest first.",
			(*request).getTimeline, shown+"timeline"),
		typed("getLogs", get+"/logs", "Get the logs of all nodes.", (*request).getLogs, shown+"logs"),
		typed("getDoctor", get+"/doctor", `Run "haobox doctor" on all nodes.`, (*request).getDoctor, shown+"doctor"),
		typed("listTasks", get+"/tasks", "List the tasks that run or have failed.", (*request).listTasks, shown+"{$}"),
		action[webapi.TaskID]("dismissTask", post+"/tasks/dismiss", "Dismiss a task that has failed.", sent+"dismiss"),

		action[webapi.ServiceAction]("actOnServices", post+"/services/action", "Start, stop or move services.",
			sent+"service-action"),
		typed("request", post+"/services/request", "Send rgmanager a request, and get its answer as it is.",
			(*request).serviceRequest, sent+"service-action"),

		typed("listContacts", get+"/nodes", "List the nodes that luci talks to.",
			(*request).listContacts, shown+"nodes"),
		typed("listDaemons", get+"/nodes/{name}/daemons", "List the daemons of a node.",
			(*request).listDaemons, shown+"nodes/{name}"),
		action[webapi.NodeAction]("actOnNodes", post+"/nodes/action", "Start, stop, reboot or fence nodes.",
			sent+"node-action"),
		action[webapi.Setup]("addNodes", post+"/nodes", "Add nodes to the cluster.", c+"add-nodes"),
		action[webapi.Hosts]("connectNodes", post+"/nodes/connect", "Let luci talk to nodes of the cluster.",
			c+"connect"),
		action[webapi.Nodes]("deleteNodes", post+"/nodes/delete",
			"Delete nodes that are stopped. With all nodes, the cluster is deleted.", sent+"delete-nodes"),

		typed("listFenceProofs", get+"/fencing/proofs", "List what the fence devices have answered last.",
			(*request).listFenceProofs, shown+"fences"),
		typed("listFenceHistory", get+"/fencing/history", "List the fencings, oldest first.",
			(*request).listFenceHistory, shown+"fences/{name}"),
		action[none]("checkFencing", post+"/fencing/check", "Check the fence devices, and keep their answers.",
			sent+"fence-check"),

		typed("getConfig", get+"/config", "Get cluster.conf without its secrets.",
			(*request).getConfig, shown+"versions/{name}", shown+"failovers", shown+"resources"),
		typed("applyConfig", post+"/config", "Bring a cluster.conf into force in the running cluster, or check it.",
			(*request).applyConfig, sent+"apply"),
		action[webapi.Sync]("syncConfig", post+"/config/sync", "Send the newest cluster.conf to all nodes.",
			sent+"sync"),
		typed("listRevisions", get+"/revisions", "List the versions that have been in force, as a node keeps them.",
			(*request).listRevisions, shown+"versions"),
		typed("getRevision", get+"/revisions/{name}", "Get one of those versions without its secrets.",
			(*request).getRevision, shown+"versions/{name}"),
		typed("listVersions", get+"/versions", "List the versions of cluster.conf that luci keeps.",
			(*request).listVersions, shown+"versions"),
		typed("getVersion", get+"/versions/{name}", "Get a version of cluster.conf without its secrets.",
			(*request).getVersion, shown+"versions/{name}"),
		action[none]("restoreVersion", post+"/versions/{name}/restore", "Make an old version the pending change.",
			sent+"versions/{name}"),
		typed("listResourceTypes", get+"/resource-types", "List the types of resources, with their parameters.",
			(*request).listResourceTypes, c+"edit/{name}"),
		typed("listFenceAgents", get+"/fence-agents", "List the fence agents that are installed.",
			(*request).listFenceAgents, c+"edit/{name}"),
		typed("getFenceAgent", get+"/fence-agents/{name}", "Get the parameters of a fence agent.",
			(*request).getFenceAgent, c+"edit/{name}"),
		typed("reviewPending", get+"/pending", "Say what the user's pending changes would do.",
			(*request).reviewPending, shown+"review"),
		typed("propose", post+"/pending", "Make a cluster.conf the pending change. The cluster need not run.",
			(*request).proposeFile, c+"edit/{name}", c+"configure/{name}", sent+"delete", sent+"move"),
		action[webapi.Reviewed]("applyPending", post+"/pending/apply", "Apply the pending changes.", sent+"apply"),
		action[webapi.Discard]("discardPending", post+"/pending/discard", "Drop pending changes.", sent+"discard"),
		action[webapi.Secret]("setSecret", post+"/secrets", "Give a named secret to all members.", c+"secret"),

		typed("listTrusts", get+"/trusts", "List who has power over the nodes.", (*request).listTrusts, shown+"trust"),
		action[webapi.ByID]("revokeTrust", post+"/trusts/revoke", "End a trust on all nodes.", sent+"revoke"),
	}
}
