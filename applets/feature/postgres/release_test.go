package postgres

import (
	"testing"

	"github.com/haobox/haobox/internal/util/xmldoc"
)

func TestGuarded_Configured(t *testing.T) {
	t.Parallel()
	const shared = `<resources><postgres name="db" data="/pg"/></resources>`
	for _, tc := range []struct {
		name, rm      string
		data, service bool
	}{
		{"unchanged", `<service name="db-data"><postgres name="db" data="/pg/"/></service>`, true, true},
		{"by reference", shared + `<service name="db-data"><fs><postgres ref="db"/></fs></service>`, true, true},
		{"renamed", `<service name="x"><postgres name="x" data="/pg"/></service>`, true, false},
		{"upgraded", `<service name="db-data"><postgres name="x" data="/pg17"/></service>`, false, true},
		{"removed", shared + `<service name="x"><postgres name="x" data="/x"/></service>`, false, false},
	} {
		doc, err := xmldoc.Parse(tc.name, []byte("<cluster><rm>"+tc.rm+"</rm></cluster>"))
		if err != nil {
			t.Fatal(err)
		}
		data, service := Guarded{Data: "/pg", Name: "db", Service: "db-data"}.Configured(doc)
		if data != tc.data || service != tc.service {
			t.Errorf("%s: the data are used: %v, the service is there: %v", tc.name, data, service)
		}
	}
}
