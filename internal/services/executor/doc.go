// Package executor is what one node does about services. It follows the replicated state of package state, runs the
// resource agents for the tasks that name this node, and reports the results to all members.
//
// Core does no I/O. It is stepped with events, and returns actions that must be carried out in their order:
//
//	core := executor.New(executor.Options{Self: group.Self(), Name: "lnxa", Saved: saved})
//	for _, a := range core.Step(now, executor.Engine{Event: view}) { execute(a) }
//
// event.go has the events and the actions. Methods such as Core.Report, Core.Why and Core.Plan are read between
// steps. A Core is for one goroutine at a time. Package rgmanager is the daemon around it.
//
// The state gives each service one owner. This package keeps a node from running what it may have lost:
//
//   - A node without quorum stops everything, and reboots at once if it cannot.
//   - A node that was paused runs no agent before a message of its own has come back to it.
//   - A node that was cut off stops what the state no longer gives it, before it joins again.
//
// # Where things are
//
//	core.go          takes an event, and does all that follows from it
//	membership.go    follows members and quorum
//	replica.go       sends messages, and applies those that arrive
//	join.go          stops or adopts services before the node joins
//	adoption.go      finds the services that another cluster manager has started
//	pause.go         proves that the node is still a member after a pause
//	emergency.go     stops everything when corosync or quorum is lost
//	validate.go      takes requests, and has the next node validate a service before it is stopped
//	readiness.go     tells the others what this node lacks for the services that it may have to take
//	work.go          picks the next job for each service
//	jobs.go          runs the agents of a job
//	repair.go        reports failed checks, and repairs subtrees
//	unknown.go       repeats agents that have found nothing out
//	probe.go         checks whether a virtual machine runs here
//	copy.go          this node's copy of a service
//	errand.go        runs the agents of a copy for others
//	role.go          promotes and demotes a copy
//	pair.go          chooses the synchronous standby, and makes standbys follow
//	notify.go        tells OCF agents of the other copies
//	takeover.go      appoints heirs, and starts services as an heir
//	lease.go         renews the right of an heir, and dismisses one that is silent
//	inspect.go       tells an agent whether another node may still use a resource
//	config.go        changes to a new cluster.conf
//	housekeeping.go  what the lowest member does for all
//	shutdown.go      hands the services over, and leaves
//	report.go        what people are shown
package executor
