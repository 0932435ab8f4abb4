package platform

// Unit describes a unit of systemd, in the words of org.freedesktop.systemd1(5).
type Unit struct {
	// Name is the unit's own name, also if it was asked for by an alias.
	Name string
	// Load is "loaded", "not-found", "masked" and so on. Active is "active", "inactive",
	// "failed", "activating" and so on. Sub is the finer state, such as "auto-restart".
	Load, Active, Sub string
	// File is the state of the unit file: "enabled", "disabled", "generated" and so on.
	File string
	// Source is the file from which a generator has made the unit, such as a Podman Quadlet, or "".
	Source string
	// Failure says how the last run has failed, such as "it exited with status 78". It is "" if it has not.
	Failure string
	// Job says that a start, stop or reload is queued or running.
	Job bool
	// Invocation identifies the present or the last run of the unit. It is "" if systemd knows of none.
	Invocation string
	// Restarts is how often Restart= has started the unit since it was last started on request.
	Restarts uint32
	// Marker tells a requested stop or restart from a crash. It is the invocation ID of an empty companion unit that
	// haobox starts, and that systemd stops and restarts along with this one. So it changes with each requested
	// restart. It is "" after a requested stop, and if there is no such companion.
	Marker string
	// Skipped says that the last start did nothing, because a condition was not met.
	Skipped bool
	// OneShot says that the unit is a service that runs its commands and ends.
	OneShot bool
	// Programs are those of ExecStart.
	Programs []string
	// Setup has the files, programs and accounts that the unit needs.
	Setup UnitSetup
	// Listen has the addresses of ListenStream in a socket unit, such as "[::]:80" or a path.
	Listen []string
	// NoKill says that the unit has SendSIGKILL=no.
	NoKill bool

	// Parts are the units that stop with this one, and those that it triggers.
	Parts []string
	// TriggeredBy are the sockets, timers, paths and automounts that start this unit.
	TriggeredBy []string
	// Wants are the units that start with this one. WantedBy is the reverse.
	Wants, WantedBy []string

	// Processes are those in the unit's control group and below it, as the kernel lists
	// them. A process of another PID namespace is 0.
	Processes []int
}

// Down reports whether systemd considers the unit stopped. It may still have processes.
func (u *Unit) Down() bool { return u.Active == "inactive" || u.Active == "failed" }

// Up reports whether the unit has started and is not stopping.
func (u *Unit) Up() bool {
	return u.Active == "active" || u.Active == "reloading" || u.Active == "refreshing"
}

// Alive reports whether anything of the unit runs: systemd or the kernel says so.
func (u *Unit) Alive() bool { return !u.Down() || len(u.Processes) > 0 }
