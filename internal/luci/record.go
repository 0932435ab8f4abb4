package luci

// Record writes an action of the command line to the audit log, does it, and writes its failure.
func (s *Server) Record(action string, do func() error) error {
	e := auditEntry{From: "command line", Action: action}
	s.audit(e, nil)
	err := do()
	if err != nil {
		s.audit(e, err)
	}
	return err
}
