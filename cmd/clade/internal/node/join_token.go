package node

import (
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"unsafe"

	"github.com/spf13/cobra"

	"clade/cluster/local/config"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// tokenFromInput, instead of a token, has join read it from standard input.
const tokenFromInput = "-"

// takeToken returns the token, or address, to join with. All users of a machine can read command lines, so it is hidden there.
func takeToken(cmd *cobra.Command, args []string) (string, error) {
	if args[0] != tokenFromInput {
		token := strings.Clone(args[0])
		_, secret, _ := strings.Cut(args[0], "/")
		hide(secret)
		args[0] = token
		return token, nil
	}
	return cli.ReadInvitation(cmd, "clade join")
}

// mayListenAnywhere reports whether --listen leaves the node free to accept a witness elsewhere.
func (f *nodeFlags) mayListenAnywhere() bool {
	return f.listen == "" || net.ParseIP(hostOf(config.WithPort(f.listen))).IsUnspecified()
}

// printWitnessCommand prints nothing for a token with only the cluster address.
func printWitnessCommand(w io.Writer, token string) {
	if strings.Contains(token, ",") {
		fmt.Fprintf(w, "if there are only two nodes, on a witness in any of their networks: %s\n",
			refusal.Command("join", token, "--witness"))
	}
}

// hide overwrites a secret that is part of one of this process's arguments, in the memory from which the kernel shows them. Strings from
// elsewhere stay.
func hide(secret string) {
	at := uintptr(unsafe.Pointer(unsafe.StringData(secret)))
	if secret == "" || !slices.ContainsFunc(os.Args, func(a string) bool {
		from := uintptr(unsafe.Pointer(unsafe.StringData(a)))
		return from <= at && at < from+uintptr(len(a))
	}) {
		return
	}
	for b := unsafe.Slice(unsafe.StringData(secret), len(secret)); len(b) > 0; b = b[1:] {
		b[0] = 'x'
	}
}
