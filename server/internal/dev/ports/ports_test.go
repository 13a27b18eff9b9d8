package ports

import (
	"net"
	"testing"
)

func TestReservationIsExclusive(t *testing.T) {
	base, release, err := Reserve(0, 2)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	for _, port := range []int{base, base + 2} {
		if err := Check(address(port)); err != nil {
			t.Errorf("cannot listen on a reserved port: %v", err)
		}
		if _, err := tryReserve(port, []int{0}); err == nil {
			t.Errorf("port %d was reserved twice", port)
		}
	}
}

func TestPortInUseCannotBeReserved(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := tryReserve(l.Addr().(*net.TCPAddr).Port, []int{0}); err == nil {
		t.Errorf("reserved %s although it is in use", l.Addr())
	}
}
