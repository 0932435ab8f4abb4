package api

// Dump returns the state of a heuristic.
type Heuristic struct {
	Program string `json:"program"`
	Score   int    `json:"score"`
	Up      bool   `json:"up"`
	Misses  int    `json:"misses"`
	TKO     int    `json:"tko"`
	Running bool   `json:"running"`
}

// DiskStatus is GET /v1/status.
type DiskStatus struct {
	Node       int         `json:"node"`
	Master     int         `json:"master"`
	State      string      `json:"state"`
	Vote       bool        `json:"vote"`
	NextInLine bool        `json:"next_in_line"`
	Votes      int         `json:"votes"`
	Score      int         `json:"score"`
	MaxScore   int         `json:"max_score"`
	Needed     int         `json:"needed_score"`
	Visible    []int       `json:"visible"`
	Quorate    []int       `json:"quorate"`
	Device     string      `json:"device"`
	Label      string      `json:"label,omitempty"`
	BadCycles  int         `json:"bad_cycles"`
	LastRead   float64     `json:"last_read_seconds"`
	LastWrite  float64     `json:"last_write_seconds"`
	Watchdog   float64     `json:"watchdog_seconds"`
	Heuristics []Heuristic `json:"heuristics"`
	Pending    []string    `json:"pending,omitempty"`
}

// DiskDebug is the answer to POST /v1/debug.
type DiskDebug struct {
	// Debug says that qdiskd writes debug lines now.
	Debug bool `json:"debug"`
}
