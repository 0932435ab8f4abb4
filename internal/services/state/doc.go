// Package state is what all nodes decide alike about services: which node runs each, and what follows a failure or
// a request. Behavior and words are those of rgmanager 3.2 (rgmanager(8), clusvcadm(8)) unless docs/adr says
// otherwise.
//
// State is a replicated state machine. Every member applies the same messages in the same order, and comes to the
// same decisions. So nothing is locked or raced for. The package has no clock, no I/O and no notion of "this node";
// package executor has that, and package scheduler chooses the nodes.
//
//	s := state.New(state.Version)
//	m := state.RequestMsg{ID: 1, Request: state.Relocate{Service: "service:web"}}
//	_, err := s.Apply(from, view, m.Encode(stamp))
//	effects := s.TakeEffects() // log lines, replies and changes
//	task := s.Records["service:web"].Task // what its owner has to do now
//
// Other packages use four things:
//
//   - The messages (message.go) and the requests among them (request.go). They are the only input.
//   - Apply and TakeEffects, and Snapshot, Restore, Checksum and WithVersion for the replication.
//   - The exported fields of State, Record (record.go), Node (node.go) and Policy, and the methods that read them.
//     Only Apply changes those fields.
//   - Forecast, which plays an event on a copy for "haobox plan".
//
// A service has one owner. It gets another one only when the owner has reported the stop, has joined again without
// the service, or is known to be off. A stop that has failed leaves the service failed, until a person or the fencing
// of that node resolves it.
//
// # Where the decisions are
//
//	apply.go         passes each message on
//	membership.go    a node joins, fails, leaves or is off
//	serve.go         a person or an event script asks for something
//	evaluate.go      when a service starts or moves
//	place.go         asks the scheduler where
//	transition.go    what follows a start, a stop or a migration
//	recovery.go      what follows a failure
//	failure.go       how often a service has failed, and how long it pauses
//	subtree.go       a failure of a part of a service
//	hardrecovery.go  a node that cannot stop a service is fenced
//	bar.go           and is not fenced for it again and again
//	probe.go         a virtual machine may have been moved by hand
//	refresh.go       after a freeze or a disarm, all nodes are asked what runs
//	verdict.go       what follows from their answers
//	disarm.go        a disarm lets moves finish
//	heir.go          who may take a service over before corosync notices a failure
//	relations.go     which services name each other, and their order
//	condition.go     conditions, capacity, and who waits for whom
//	attribute.go     node attributes
//	copy.go          a service on several nodes
//	role.go          which copy may be promoted
//	pair.go          the synchronous standby
//	notice.go        what OCF agents hear of other copies
//	central.go       the event scripts of central processing
//	settings.go      what people have decided outlives the daemons
//	imagine.go       the state of a cluster that does not run haobox yet
//	adoption.go      services that another cluster manager has started
//	version.go       the versions of the protocol
package state
