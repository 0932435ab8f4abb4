package platform

// UnitSetup is what a unit is made of, and what it needs from its machine.
type UnitSetup struct {
	// Fragment is the unit's file, or "". DropIns are the files that amend it.
	Fragment string
	DropIns  []string
	// EnvironmentFiles may have wildcards.
	EnvironmentFiles []UnitFile
	// Commands are the programs of ExecStartPre, ExecStart and ExecStartPost.
	Commands []UnitFile
	// Words are the arguments of those programs, and the assignments of Environment.
	Words []string
	// Conditions are the paths that its conditions and assertions test. One is optional unless it has to exist.
	Conditions []UnitFile
	// ConfigDirs are those of ConfigurationDirectory. They are relative to /etc.
	ConfigDirs []string
	// Users and Groups are the names or numbers of the accounts that the unit uses and systemd does not create.
	Users, Groups []string
	// OwnRoot says that the programs may be in a file tree that only the unit sees.
	OwnRoot bool
}

// UnitFile is a file that a unit names.
type UnitFile struct {
	Path string
	// Optional says that the unit also starts without it.
	Optional bool
}
