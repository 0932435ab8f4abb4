// Package executor is the resource group manager: which service runs where, and
// what happens when something fails. Behaviour and words are those of
// rgmanager 3.2 (rgmanager(8), clusvcadm(8)) where docs/adr does not say
// otherwise.
//
// Core is one node's part. It is stepped with events and returns actions:
//
//	core := executor.New(executor.Options{Self: group.Self(), Name: "lnxa", Kept: kept})
//	for _, a := range core.Step(now, executor.Engine{Event: view}) { execute(a) }
//
// Events are Engine (everything from the group and the watch of package
// cluster), Config, NodeSafe (from fenced), AgentEnded, Check (a watcher saw
// something), Client (a request of a person), Shutdown and Tick. Actions are
// Send, RunAgent, KillAgent, Log, Reply, Changed, Save, Remember, HardDown,
// Leave and Exit; they are to be executed in the order in which they come. Core.Status,
// Core.Why and Core.Plan are read between steps. Package rgmanager is the daemon
// around it.
//
// The state of all services is a replicated machine: every node applies the
// same commands in the same order and comes to the same decisions, where each
// service runs and what is to be done with it. A node acts only on decisions
// that name itself. It runs the resource agents of a service in their order and
// sends what came of it as a command. So nothing is locked, nothing is raced
// for, and each decision leaves one record with its inputs.
//
// What keeps a service from running twice:
//
//   - A service has one owner. It gets another one only when the owner said
//     that it stopped it, when the owner's node joined again and said that it
//     does not run it, or when the node is known to be off (NodeSafe).
//   - A node without quorum stops everything, and reboots at once if it cannot.
//   - A node that was paused runs no agent before a message of its own has come
//     back to it, in the history that counts.
//   - A stop that failed leaves the service failed, until a person or the
//     fencing of the node resolves it.
//
// # Where things are
//
// What all nodes decide alike (methods of state):
//
//	apply.go          applies a command
//	nodes.go          a node joins, fails, leaves or is off
//	place.go          which node a service goes to; the rules are in package scheduler
//	evaluate.go       when a service starts or moves
//	transition.go     what follows a start, a stop or a migration
//	recovery.go       what follows a failure
//	hardrecovery.go   fences a node that cannot stop a service
//	request.go        what clusvcadm asks for
//	choice.go         keeps what people have decided
//
// What this node does (methods of Core):
//
//	membership.go     follows members and quorum
//	replica.go        sends commands and receives the state
//	join.go           stops or adopts services before it joins
//	pause.go          proves that it is still a member after a pause
//	corosync_lost.go  stops everything when corosync is silent or quorum is lost
//	work.go           picks the next job for each service
//	jobs.go           runs the agents of a job
//	lease.go          renews the right of an heir, and dismisses one that is silent
//	vouch.go          tells an agent whether another node may still use a resource
//	config.go         changes to a new cluster.conf
//	shutdown.go       hands its services over and leaves
//	farewell.go       says what it does not run when it leaves
//
// A Core is for one goroutine at a time.
package executor
