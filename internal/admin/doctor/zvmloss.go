package doctor

import "strings"

// checkZVMLoss says whether the cluster survives the loss of a z/VM system. With one system that is only a note.
// With several, the check "config" has the warning and its remedy.
func checkZVMLoss(f *Facts, _ *report) string {
	if f.Conf == nil {
		return ""
	}
	var lines []string
	systems := f.Conf.ZVMSystems()
	for _, s := range systems {
		if survives, _ := f.Conf.ZVMLoss(s); survives || len(systems) == 1 {
			lines = append(lines, f.Conf.ZVMLossText(s))
		}
	}
	return strings.Join(lines, "; ")
}
