package luci

// This file has the types that serve a request. Each builds on the one above it, and sees nothing of its neighbours:
//
//	request
//	├── signIn, accountPages      accounts; their state is in accountStore
//	├── apiRequest                the way of a request to the API
//	└── clusterScope              the model of a cluster, as one user reads and changes it; its state is in cluster
//	    └── clusterPage           what the pages of a cluster share
//	        └── overviewPages, nodePages, servicePages, configPages, memberPages, maintenancePages, clusterAnswers

// signIn finds out who sends a request, and begins and ends logins.
type signIn struct{ *request }

// accountPages manage users, groups, logins and tokens, and show the audit log.
type accountPages struct{ *request }

// apiRequest reads and answers a request to the API.
type apiRequest struct{ *request }

// clusterScope is a cluster as the user of a request sees and changes it: pending changes, transactions, history,
// masks and trusts. It makes no page, so the pages and the API cannot differ.
type clusterScope struct {
	*request
	// c is the cluster that the address names, or nil.
	c *cluster
	// state is what luci knew of that cluster when the request got its turn.
	state *snapshot
	// leaveTurn gives up the request's places in the cluster's admission before it ends.
	leaveTurn func()
}

// clusterPage has the buttons, dialogs and cards that several tabs use.
type clusterPage struct{ *clusterScope }

// overviewPages show the clusters and explain them: overview, timeline, logs and doctor.
type overviewPages struct{ clusterPage }

// nodePages are the tabs Nodes and Fence Devices.
type nodePages struct{ clusterPage }

// servicePages are the tabs Service Groups, Resources and Failover Domains.
type servicePages struct{ clusterPage }

// configPages are the tab Configure, the history, and the way from a form to Apply.
type configPages struct{ clusterPage }

// memberPages create, import and remove clusters, add and delete nodes, and end trusts.
type memberPages struct{ clusterPage }

// maintenancePages act on a cluster as a whole: disarming, drills, its key and the support report.
type maintenancePages struct{ clusterPage }

// clusterAnswers are those operations of the API for a cluster that do not post the form of a page.
type clusterAnswers struct{ clusterPage }

// handler is a type H whose methods serve requests.
type handler[H any] interface{ of(*request) H }

func (signIn) of(r *request) signIn               { return signIn{r} }
func (accountPages) of(r *request) accountPages   { return accountPages{r} }
func (clusterPage) of(r *request) clusterPage     { return clusterPage{r.scope} }
func (overviewPages) of(r *request) overviewPages { return overviewPages{clusterPage{r.scope}} }
func (nodePages) of(r *request) nodePages         { return nodePages{clusterPage{r.scope}} }
func (servicePages) of(r *request) servicePages   { return servicePages{clusterPage{r.scope}} }
func (configPages) of(r *request) configPages     { return configPages{clusterPage{r.scope}} }
func (memberPages) of(r *request) memberPages     { return memberPages{clusterPage{r.scope}} }
func (maintenancePages) of(r *request) maintenancePages {
	return maintenancePages{clusterPage{r.scope}}
}
func (clusterAnswers) of(r *request) clusterAnswers { return clusterAnswers{clusterPage{r.scope}} }

// as returns the handler of type H for a request.
func as[H handler[H]](r *request) H {
	var h H
	return h.of(r)
}

// servedBy makes a method of a handler serve a route.
func servedBy[H handler[H]](serve func(H) error) func(*request) error {
	return func(r *request) error { return serve(as[H](r)) }
}

func (r *request) signIn() signIn     { return signIn{r} }
func (r *request) forAPI() apiRequest { return apiRequest{r} }
