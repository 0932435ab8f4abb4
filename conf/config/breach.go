// This file has the messages for what the grammar does not allow.

package config

import (
	"fmt"
	"slices"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

// A breach describes a violation of the grammar twice: for people, who may never have seen the XML, and as libxml2
// words it.
type breach struct{ text, libxml string }

// subject names an element as an administrator knows it: "fs data in service web", or "<totem>" if it has no name.
func subject(e *xmldoc.Element) string {
	text := "<" + e.Name + ">"
	if name := e.Get("name"); name != "" && e.Parent != nil {
		text = e.Name + " " + clip(name)
	}
	for owner := e.Parent; owner != nil; owner = owner.Parent {
		if slices.Contains([]string{"service", "vm", "clusternode"}, owner.Name) {
			return text + " in " + subject(owner)
		}
	}
	return text
}

func wrongRoot(e *xmldoc.Element) breach {
	hint := hintForRoot(e)
	return breach{"the root element must be <cluster>" + hint, "Expecting element cluster, got " + e.Name + hint}
}

// hintForRoot says what to do with a file of another kind, or is "".
func hintForRoot(e *xmldoc.Element) string {
	if e.Name == "cib" {
		return `; "haobox config import" converts a CIB of Pacemaker`
	}
	return ""
}

func invalidValue(e *xmldoc.Element, attr string) breach {
	return breach{
		fmt.Sprintf("%s has an invalid value for %s", subject(e), attr),
		fmt.Sprintf("Element %s failed to validate attribute %s", e.Name, attr),
	}
}

func unknownOption(e *xmldoc.Element, attr string) breach {
	return breach{
		fmt.Sprintf("%s has no option %s%s", subject(e), attr, remark(e.Name, attr)),
		fmt.Sprintf("Invalid attribute %s for element %s%s", attr, e.Name, remark(e.Name, attr)),
	}
}

func missingOption(e *xmldoc.Element, attr string) breach {
	return breach{
		fmt.Sprintf("%s needs the option %s", subject(e), attr),
		fmt.Sprintf("Element %s needs the attribute %s", e.Name, attr),
	}
}

func strayText(e *xmldoc.Element) breach {
	return breach{subject(e) + " cannot contain text", "Did not expect text in element " + e.Name + " content"}
}

func misplaced(e *xmldoc.Element, hint string) breach {
	return breach{
		fmt.Sprintf("<%s> is not allowed in %s%s", e.Name, subject(e.Parent), hint),
		fmt.Sprintf("Did not expect element %s there%s", e.Name, hint),
	}
}

func repeated(e *xmldoc.Element) breach {
	return breach{
		fmt.Sprintf("%s has more than one <%s>", subject(e.Parent), e.Name),
		fmt.Sprintf("Extra element %s in interleave", e.Name),
	}
}

func missingElement(e *xmldoc.Element, child string) breach {
	return breach{
		fmt.Sprintf("%s needs the element <%s>", subject(e), child),
		fmt.Sprintf("Element %s needs an element %s", e.Name, child),
	}
}

func duplicateDevice(name string) breach {
	return breach{"fence device " + clip(name) + " is already defined", "ID " + clip(name) + " already defined"}
}

func unknownDevice(name string) breach {
	return breach{
		"fence device " + clip(name) + " does not exist",
		fmt.Sprintf("IDREF attribute name references an unknown ID %q", clip(name)),
	}
}
