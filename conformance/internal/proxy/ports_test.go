package proxy

import "testing"

// A client that outlives its case must not reach the proxy of a later case.
func TestEndpointsDoNotReusePorts(t *testing.T) {
	seen := map[string]int{}
	for i := range 1000 {
		l, err := NewLink(map[string]string{"n1": "http://127.0.0.1:1"}, "", nil, nil)
		if err != nil {
			t.Fatal(err)
		}
		url := l.URL("n1")
		l.Close()
		if earlier, ok := seen[url]; ok {
			t.Fatalf("endpoint %d reuses address %s of endpoint %d", i, url, earlier)
		}
		seen[url] = i
	}
}
