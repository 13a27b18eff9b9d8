package proxy

import "testing"

// A client that goes on calling after its case has ended must not be taken for the client of a later case.
func TestFrontsDoNotInheritPorts(t *testing.T) {
	had := map[string]int{}
	for i := range 1000 {
		l, err := NewLink(map[string]string{"n1": "http://127.0.0.1:1"}, nil)
		if err != nil {
			t.Fatal(err)
		}
		url := l.URL("n1")
		l.Close()
		if earlier, ok := had[url]; ok {
			t.Fatalf("front %d is at %s, where front %d was", i, url, earlier)
		}
		had[url] = i
	}
}
