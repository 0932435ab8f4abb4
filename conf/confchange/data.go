package confchange

// DataChoice is the user's answer to this problem: a change mounts a shared disk on a folder that already has files on
// the nodes, and the mount would hide them. They can be copied to the disk first.
type DataChoice struct {
	// From is the node whose files are copied to the disk, or FromDisk. With "", the cluster chooses if it can.
	From string `json:"from,omitempty"`
	// Consent matters only without From.
	Consent Consent `json:"consent,omitempty"`
}

// FromDisk is the DataChoice.From that uses a disk as it is.
const FromDisk = "disk"

// Consent says whether files may be copied to an empty disk.
type Consent string

const (
	// CannotAsk refuses a change that needs a copy.
	CannotAsk Consent = ""
	// WillAsk also refuses it, but lists the possible copies in Outcome.Offers. The caller can then ask the user, and
	// try again.
	WillAsk Consent = "ask"
	// Agreed allows the copy.
	Agreed Consent = "agreed"
)
