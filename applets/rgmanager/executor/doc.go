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
// What may be running on this node is kept in package local, and changes only by the named transitions of
// local.Service. localService adds the fields that a single part writes.
//
// # The parts
//
// Each part is a type, whose comment states its invariants. It uses only those above it; see Core.addParts. The first
// three are embedded in all others.
//
//	outbox            outbox.go        the time and the actions of the present step
//	link              group.go         the replicated state and its messages; membership.go follows the members
//	node              node.go          whether this node may act; pause.go finds out that it was paused
//	settingsStore     settings.go      the settings and pairs that outlive a reboot
//	serviceTable      local.go         holds and saves the local services; instance.go has the instances of clones
//	reportQueue       reports.go       sends the results of tasks, checks and probes
//	healthMonitor     health.go        what the checks of a synchronous instance see
//	sequencer         sequence.go      runs the agent calls of an instance that are not part of a job
//	roleManager       role.go          promotes and demotes
//	replicator        pair.go          chooses the synchronous standby; data.go makes standbys follow
//	notifier          notify.go        tells OCF agents about the other instances
//	jobRunner         jobs.go          runs the agents of a job; unknown.go repeats those that found nothing out
//	prober            probe.go         finds out what is running here; refresh.go does so after maintenance
//	reconfigurer      config.go        changes over to a new cluster.conf
//	leases            lease.go         renews the right of a successor
//	successors        takeover.go      appoints successors, and starts services as a successor
//	healthChecker     healthcheck.go   has the health of services watched, and sends the results
//	worker            work.go          picks each service's next job; repair.go and outage.go handle failed checks
//	adopter           adoption.go      finds the services that another cluster manager has started
//	joiner            join.go          stops or adopts services before the node joins
//	emergencyStop     emergency.go     stops everything when corosync or quorum is lost
//	leaver            shutdown.go      hands the services over, and leaves
//	housekeeper       housekeeping.go  what the lowest member does for all
//	readinessTracker  readiness.go     what this node lacks for the services that it may have to take
//	inspector         inspect.go       tells an agent whether another node may still use a resource
//	validator         validate.go      takes requests, and has the next node validate a service before it is stopped
//	reporter          status.go        status, history and forecast; display.go says what people are shown
//	Core              core.go          takes an event and lets the parts act; dispatch.go passes messages on,
//	                                   and rename.go follows the names of the services
package executor
