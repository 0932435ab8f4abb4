package xmldoc_test

import (
	"testing"

	"golang.org/x/text/encoding/unicode"
)

func TestParse_AsWindowsSavesIt(t *testing.T) {
	t.Parallel()
	wide := func(order unicode.Endianness, text string) string {
		file, err := unicode.UTF16(order, unicode.UseBOM).NewEncoder().String(text)
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	const clean = `<?xml version="1.0" encoding="UTF-8"?><a b="Müller €"/>`
	for name, file := range map[string]string{
		"PowerShell, which keeps the declaration": wide(unicode.LittleEndian, clean),
		"UTF-16":       wide(unicode.BigEndian, `<?xml version="1.0" encoding="UTF-16"?><a b="Müller €"/>`),
		"windows-1252": "<?xml version=\"1.0\" encoding=\"windows-1252\"?><a b=\"M\xfcller \x80\"/>",
		"saved as UTF-8 with its old declaration": `<?xml version="1.0" encoding="utf-16"?><a b="Müller €"/>`,
	} {
		if got := string(mustParse(t, file).Bytes()); got != clean {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

func TestUTF8(t *testing.T) {
	t.Parallel()
	for file, want := range map[string]string{
		"<?xml version='1.0' encoding='latin1'?><a>\xfc</a>":       "<?xml version='1.0' encoding='UTF-8'?><a>ü</a>",
		"\ufeff<?xml version='1.0' encoding='latin1'?><a>ü</a>":    "<?xml version='1.0' encoding='UTF-8'?><a>ü</a>",
		"\ufeff<?xml version='1.0' encoding='latin1'?><a>\xfc</a>": "<?xml version='1.0' encoding='UTF-8'?><a>ü</a>",
		"\ufeff<a b='é'><!-- gr\xfcn --></a>":                      "<a b='é'><!-- grün --></a>",
	} {
		if got := mustParse(t, file).UTF8(); got != want {
			t.Errorf("%q: got %q", file, got)
		}
	}
}
