//go:build linux && (integration || system)

package luci

// moreServices are those beside web.
const moreServices = `<service name="app" require="service:web"/><service name="off" autostart="0"/>
<service name="clone" copies="all"/>`

// withLastVote are refused while quorum needs both n1 and n2.
var withLastVote = []refused{
	{"node.stop", onN1, "node stop n1", pressN1 + "stop", "votes for quorum"},
	{"node.stop", onN2, "", "", "votes for quorum"},
	{"node.stop", `{"node":"n2","force":true}`, "", "", "all services would stop"},
	{"node.reboot", onN2, "", "", "votes for quorum"},
	{"node.fence", onN2, "", "", "all services would stop"},
}

// withoutQuorum are refused after n2 has failed too.
var withoutQuorum = []refused{
	{"service.start", onWeb, "service start web", "", "no quorum"},
	{"service.stop", onWeb, "", "", "no quorum"},
	{"service.freeze", onWeb, "", "", "no quorum"},
	{"service.add", addNew, "", "", "no quorum"},
	{"service.set", changeWeb, "", "", "no quorum"},
	{"service.remove", onWeb, "", "", "no quorum"},
	{"node.stop", onN2, "", "", "may still be running"},
	{"node.fence", onN2, "node fence n2", "", "no quorum"},
	{"node.remove", onN2, "", "", "no quorum"},
	{"node.invite", "", "", "", "only a node with quorum"},
	{"fence.confirm", onN2, "fence confirm n2", "", "needs quorum"},
}
