package recovery

import (
	"net"
	"testing"

	"clade/cluster/mesh"
	"clade/cluster/tlsauth"
)

// Both sides get an error.
func TestRecoveryRejectsAWrongToken(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	cert, err := tlsauth.Throwaway()
	if err != nil {
		t.Fatal(err)
	}
	for _, token := range []string{"right", "wrong"} {
		served := make(chan error, 1)
		go func() {
			c, err := l.Accept()
			if err == nil {
				_, err = acceptRecover(t.Context(), c, cert, "right")
			}
			served <- err
		}()
		_, err := dialRecover(t.Context(), mesh.Transport{}, l.Addr().String(), token)
		if serr := <-served; (err == nil) != (token == "right") || (serr == nil) != (token == "right") {
			t.Errorf("token %q: %v, the other side %v", token, err, serr)
		}
	}
}
