package api

// LogLine is a line with its severity of syslog(3).
type LogLine struct {
	Severity int    `json:"severity"`
	Text     string `json:"text"`
}
