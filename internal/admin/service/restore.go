package service

// RestoreRequest says which backup of a PostgreSQL is to be recovered, and how far.
type RestoreRequest struct {
	// To is a time, an LSN, the name of a restore point, or "latest".
	To string
	// Timeline is the one that leads there, or 0 for that of the present data.
	Timeline uint64
	// Folder has a backup that a person has restored. Otherwise Command restores one, or else clone_command.
	Folder, Command string
}
