package ports

import (
	"net"
	"testing"
)

func TestAPortHasOneOwner(t *testing.T) {
	first, release, err := Reserve(0, 2)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	for _, port := range []int{first, first + 2} {
		if err := Check(address(port)); err != nil {
			t.Errorf("its owner cannot listen: %v", err)
		}
		if _, err := tryReserve(port, []int{0}); err == nil {
			t.Errorf("port %d was given twice", port)
		}
	}
}

func TestAPortOnWhichSomebodyListensIsNotGiven(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := tryReserve(l.Addr().(*net.TCPAddr).Port, []int{0}); err == nil {
		t.Errorf("%s was given", l.Addr())
	}
}
