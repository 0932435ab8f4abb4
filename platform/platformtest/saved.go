package platformtest

import (
	"encoding/binary"
	"strings"
	"unicode/utf16"
)

// Saved returns a text, which ends with a newline, in the forms in which people and their editors save it, by name.
func Saved(text string) map[string]string {
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	wide := func(order binary.AppendByteOrder) string {
		var file []byte
		for _, unit := range utf16.Encode([]rune("\ufeff" + windows)) {
			file = order.AppendUint16(file, unit)
		}
		return string(file)
	}
	return map[string]string{
		"clean":                text,
		"no final newline":     strings.TrimSuffix(text, "\n"),
		"empty lines after it": text + "\n\n",
		"trailing blanks":      strings.ReplaceAll(text, "\n", " \t\n"),
		"CRLF":                 windows,
		"Notepad":              "\ufeff" + windows,
		"PowerShell":           wide(binary.LittleEndian),
		"UTF-16, big-endian":   wide(binary.BigEndian),
	}
}
