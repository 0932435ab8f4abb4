package api

// SavedService is a service that a process of rgmanager may have left running on this node,
// for its next process. daemon.SavedServicesFile holds a list of them.
type SavedService struct {
	Name string `json:"name"`
	// Started says that all parts were started. Otherwise some may be running.
	Started bool `json:"started"`
	// Epoch counts the tasks that the owner had been given when it started the service.
	Epoch uint64 `json:"epoch"`
	// Fingerprint finds the service again if cluster.conf has another name for it by then. It is 0 if there is none.
	Fingerprint uint64 `json:"fingerprint,omitempty"`
}
