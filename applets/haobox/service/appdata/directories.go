//go:build linux

// This file has the decisions that only a disk with several directories needs. decide.go then treats each directory
// like a disk of its own.

package appdata

import (
	"cmp"
	"fmt"
	"slices"
)

// checkSynonyms refuses two names for one device. Each would mount its root, and so show the files of the other.
func (f facts) checkSynonyms() error {
	for _, r := range f.reports {
		if len(r.Synonyms) == 2 {
			return fmt.Errorf("%s and %s are the same disk; to keep several directories on it, "+
				"write it the same way in each --fs", r.Synonyms[0], r.Synonyms[1])
		}
	}
	return nil
}

// decideLayout sees to it that a disk can take a directory. Its error refuses the change.
func (p *planner) decideLayout(m Mount) error {
	if !m.hasSubdir() {
		return nil
	}
	if err := p.checkNesting(m); err != nil {
		return err
	}
	disk, err := p.examineDisk(m)
	planned := slices.ContainsFunc(p.copies, func(r CopyRequest) bool { return r.Source() == m.Source() })
	switch {
	case err != nil && m.First != "":
		return fmt.Errorf("cannot add %s to %s: %w", m.Dir, m.Source(), err)
	case err != nil, disk.Split, planned: // After an error, the agent still refuses to hide files.
		return nil
	case m.First != "":
		p.copies = append(p.copies, CopyRequest{Mount: m, OnlySplit: true})
	case disk.FilesAtRoot:
		return fmt.Errorf("%s has the files of a single directory, and does not say of which; give it only in the "+
			`--fs for that one, and add the others afterwards with "haobox service set --add --fs"`, m.Source())
	}
	return nil
}

// checkNesting refuses a directory that symbolic links put inside another of its disk, or the other way round.
func (p *planner) checkNesting(m Mount) error {
	real := func(x Mount) string { return cmp.Or(p.source.Folders[x.Dir].Target, x.Dir) }
	for _, other := range p.Mounts {
		if other.Dir != m.Dir && other.Source() == m.Source() && isIn(real(m), real(other)) {
			return fmt.Errorf("%s is inside %s on %s, and so is on %s anyway; leave its --fs out",
				m.Dir, other.Dir, p.source.Node, m.Source())
		}
	}
	return nil
}

// reserved returns how many bytes the copies that are planned so far put on the disk of a mount.
func (p *planner) reserved(m Mount) (bytes uint64) {
	for _, r := range p.copies {
		if r.Source() == m.Source() && !r.OnlySplit && r.Discard == "" {
			bytes += p.source.Folders[r.Dir].Bytes
		}
	}
	return bytes
}
