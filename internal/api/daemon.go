package api

// LogLine is the body of POST /v1/log.
type LogLine struct {
	// Severity is that of syslog(3), from 0 to 7.
	Severity int    `json:"severity"`
	Text     string `json:"text"`
}
