package main

import (
	"reflect"
	"testing"
)

// TestBenchRows reads what go test prints.
func TestBenchRows(t *testing.T) {
	const text = `goos: linux
cpu: AMD EPYC
BenchmarkBesideC/nodes=1-2         	       1	      3325 call-ns	         0.3183 call/C	    115972 trip-ns
BenchmarkMemory/cpg-2              	1000000000	        50.00 KiB/conn	      3120 shm-KiB/conn
PASS
`
	want := []benchRow{
		{name: "BesideC/nodes=1", figures: []string{"3325 call-ns", "0.3183 call/C", "115972 trip-ns"}},
		{name: "Memory/cpg", figures: []string{"50.00 KiB/conn", "3120 shm-KiB/conn"}},
	}
	if got := benchRows(text); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v\nwant %+v", got, want)
	}
	if got := benchRows("PASS\nBenchmarkOdd 1 2\n"); got != nil {
		t.Errorf("no figures: %v", got)
	}
}
