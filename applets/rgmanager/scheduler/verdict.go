package scheduler

import (
	"slices"
	"strings"

	"github.com/haobox/haobox/internal/api"
	"github.com/haobox/haobox/internal/util/shell"
)

// Verdict says why a node was or was not taken for a service.
type Verdict uint8

// These are the verdicts. Each has a row in verdicts. Their numbers are in the replicated history, so a new one goes
// to the end.
const (
	Fits Verdict = iota
	NotMember
	NotQuorate
	NodeLeaving
	OtherConfig
	NotInDomain
	ExclusiveThere
	NotEmpty
	TriedBefore
	LowerPriority
	BusierNode
	OnStandby
	OtherInstance
	ConditionFalse
	MustGiveWay
	NotPromotable
	NoRoom
	LessPreferred
	LowerScore
	LessPreferredAtStart
	WorseForOthers
	FencedTwice
	NotReady
	AwaitsReset
	verdictCount
)

// Row says what a verdict means for the scheduler, for requests and for status. A verdict that only ranks nodes has
// nothing but Text and Minor.
type Row struct {
	// Text is a phrase about the node, which "haobox why" prints.
	Text string
	// Minor says that a service with depend_mode="ordered" returns to its last node even if that has this verdict.
	Minor bool
	// refuses is the rule itself, if it needs only the service and the node. Other rules are in serviceRules.
	refuses func(*Service, *Node) bool
	// applies comes with refuses, and says which services the rule is about. That saves a call for each node.
	applies func(*Service) bool
	// Results are the answers to requests for the node, and Reason explains Results.Strict.
	Results Results
	Reason  Template
	// Obstacle, On and Remedy are what the status shows (api.Wait) for a service that no node can take: the kind of
	// thing that it waits for, which one that is, and what to do. On may be "".
	Obstacle   api.Obstacle
	On, Remedy Template
}

// Results has the answer to each kind of request for a refused node. With api.ResultOK, the request succeeds on
// another node.
type Results struct {
	// Strict answers a request that demands the node. It is never api.ResultOK for a refused node.
	Strict api.Result
	// Relocate and Enable answer clusvcadm and event scripts, for which the node that they name is a preference.
	Relocate, Enable api.Result
	// EnableHere answers a request to enable that comes from the node, and names none.
	EnableHere api.Result
}

// These are the values that several rows share.
const (
	// elsewhere is the entry of Results that lets the request go on with another node.
	elsewhere = api.ResultOK

	takesNone     Template = `{node} takes no services now ({verdict}); see "haobox status"`
	chooseAnother Template = `{node} {verdict}; choose another node, or see "haobox why {argument}"`
	startNode     Template = `run "haobox node start {node}", or add a node to its failover domain`
	seeWhy        Template = `see "haobox why {argument}", or add a node to its failover domain`
	makeRoom      Template = `make room on {node}: "haobox service move" or "haobox service stop"`
)

// verdicts has the row of each verdict. Those of the first block only rank the nodes, and all others refuse a node.
// The values of Results are in the order Strict, Relocate, Enable, EnableHere.
var verdicts = [verdictCount]Row{
	Fits:                 {Text: api.VerdictChosen, Minor: true},
	NotReady:             {Text: "lacks something that the service needs"},
	LessPreferred:        {Text: "does not meet the preference"},
	LowerScore:           {Text: "has a lower promotion score"},
	LessPreferredAtStart: {Text: "does not meet the start preference"},
	LowerPriority:        {Text: "is less preferred by the failover domain", Minor: true},
	WorseForOthers:       {Text: "is worse for the services that refer to this one", Minor: true},
	BusierNode:           {Text: "is equally suitable, but at least as busy", Minor: true},

	NotMember: {
		Text:    "rgmanager is not running there",
		Results: Results{api.ResultNoNode, elsewhere, api.ResultNoNode, elsewhere}, Reason: takesNone,
		Obstacle: api.WaitForDomain, On: "{node}", Remedy: startNode,
	},
	NotQuorate: {
		Text:    "has no quorum",
		Results: Results{api.ResultNoNode, elsewhere, api.ResultNoNode, elsewhere}, Reason: takesNone,
		Obstacle: api.WaitForDomain, On: "{node}", Remedy: startNode,
	},
	NodeLeaving: {
		Text:    "is shutting down",
		Results: Results{api.ResultNoNode, elsewhere, api.ResultNoNode, elsewhere}, Reason: takesNone,
		Obstacle: api.WaitForDomain, On: "{node}", Remedy: startNode,
	},
	AwaitsReset: {
		Text:    "is waiting for a watchdog reset",
		Results: Results{api.ResultNoNode, elsewhere, api.ResultNoNode, elsewhere}, Reason: takesNone,
		Obstacle: api.WaitForDomain, On: "{node}", Remedy: "wait until {node} has booted again",
	},
	OnStandby: {
		Text:     "is on standby",
		Results:  Results{api.ResultNoNode, elsewhere, elsewhere, elsewhere},
		Reason:   `{node} is on standby; run "haobox node standby --off {node}" first`,
		Obstacle: api.WaitForStandby, On: "{node}", Remedy: `"haobox node standby --off {node}" gives it a node`,
	},
	OtherConfig: {
		Text:    "does not have the current configuration yet",
		Results: Results{api.ResultNoNode, elsewhere, elsewhere, elsewhere}, Reason: takesNone,
		Obstacle: api.WaitForConfig, On: "{node}", Remedy: `"cman_tool version -r" gives {node} the configuration`,
	},
	TriedBefore: {
		Text:    "has just run the service, or has already been tried",
		applies: func(s *Service) bool { return len(s.Tried) > 0 },
		refuses: func(s *Service, n *Node) bool { return slices.Contains(s.Tried, n.ID) },
		Results: Results{api.ResultDepend, elsewhere, elsewhere, elsewhere}, Reason: chooseAnother,
		Obstacle: api.WaitForDomain, On: "{node}", Remedy: seeWhy,
	},
	OtherInstance: {
		Text:    "has its own instance",
		applies: func(s *Service) bool { return s.Only != 0 },
		refuses: func(s *Service, n *Node) bool { return n.ID != s.Only },
		Results: Results{api.ResultDepend, elsewhere, elsewhere, elsewhere}, Reason: chooseAnother,
		Obstacle: api.WaitForDomain, On: "{node}", Remedy: seeWhy,
	},
	FencedTwice: {
		Text:    "was fenced for it repeatedly",
		applies: func(s *Service) bool { return len(s.Barred) > 0 },
		refuses: func(s *Service, n *Node) bool { return slices.Contains(s.Barred, n.ID) },
		Results: Results{api.ResultDepend, elsewhere, elsewhere, elsewhere}, Reason: chooseAnother,
		Obstacle: api.WaitForRetry,
		Remedy:   `fix the cause, then run "haobox service start {argument}" to retry at once`,
	},
	NotInDomain: {
		Text:     "is not in the restricted failover domain",
		Results:  Results{api.ResultDepend, elsewhere, api.ResultFail, api.ResultFail},
		Reason:   `{service} may run only on {members}; "haobox service set {argument} --prefer" changes that`,
		Obstacle: api.WaitForDomain, Remedy: "add a node to its failover domain",
	},
	ExclusiveThere: {
		Text:    "runs an exclusive service",
		Results: Results{api.ResultDepend, api.ResultDepend, elsewhere, elsewhere}, Reason: chooseAnother,
		Obstacle: api.WaitForExclusive, On: "{node}", Remedy: makeRoom,
	},
	NotEmpty: {
		Text:    "runs services, and this one is exclusive",
		Results: Results{api.ResultDepend, api.ResultDepend, elsewhere, elsewhere}, Reason: chooseAnother,
		Obstacle: api.WaitForExclusive, On: "{node}", Remedy: makeRoom,
	},
	ConditionFalse: {
		Text:    "does not meet the condition",
		Results: Results{api.ResultDepend, api.ResultDepend, elsewhere, elsewhere}, Reason: chooseAnother,
		Obstacle: api.WaitForCondition, On: "{condition}",
		Remedy: `make {condition} true for a node, or change the list with "haobox service set {base} require=..."`,
	},
	MustGiveWay: {
		Text:    "runs a service that would have to give way",
		Results: Results{api.ResultDepend, elsewhere, elsewhere, elsewhere}, Reason: chooseAnother,
		Obstacle: api.WaitForDomain, On: "{node}", Remedy: seeWhy,
	},
	NotPromotable: {
		Text:    "has an instance that is not eligible for promotion",
		Results: Results{api.ResultDepend, api.ResultDepend, elsewhere, elsewhere}, Reason: chooseAnother,
		Obstacle: api.WaitForDomain, On: "{node}", Remedy: seeWhy,
	},
	NoRoom: {
		Text:    "has too little capacity left",
		Results: Results{api.ResultDepend, api.ResultDepend, elsewhere, elsewhere}, Reason: chooseAnother,
		Obstacle: api.WaitForCapacity,
		Remedy:   `make room with "haobox service move" or "haobox service stop", or raise the capacity of a node`,
	},
}

// Row returns the row of the verdict. An unknown verdict, which a node with a later release may send, refuses the
// node and has the text "?".
func (v Verdict) Row() Row {
	if v >= verdictCount {
		return Row{Text: "?", Results: Results{Strict: api.ResultDepend}}
	}
	return verdicts[v]
}

// String returns the verdict as a phrase about a node.
func (v Verdict) String() string { return v.Row().Text }

// refuseByRows applies the rules that are written in the table, in the order of the verdicts' numbers.
func refuseByRows(p *planner, s *Service, out *Placement) {
	for v := range verdictCount {
		row := &verdicts[v]
		if row.applies == nil || !row.applies(s) {
			continue
		}
		for i, c := range out.remaining() {
			if row.refuses(s, &p.nodes[i]) {
				c.refuse(v)
			}
		}
	}
}

// Template is a text that names fields of Words in lower case and in braces, such as {node}.
type Template string

// Words are what a Template may say about a verdict. Names are as a person types them.
type Words struct {
	// Service is the name of the service or instance, and Base its name in cluster.conf.
	Service, Base string
	// Node is the name of the node. Members lists the nodes of the service's failover domain.
	Node, Members string
	// Condition is the placement condition that the verdict is about, or "". Verdict is Row.Text, followed by that
	// condition or another detail.
	Verdict, Condition string
}

// Fill returns the text with the words put in. {argument} is the service as a word of a command.
func (t Template) Fill(w Words) string {
	return strings.NewReplacer("{service}", w.Service, "{base}", w.Base, "{node}", w.Node, "{members}", w.Members,
		"{verdict}", w.Verdict, "{condition}", w.Condition, "{argument}", shell.Word(w.Service)).Replace(string(t))
}
