package initiator

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"clade/aoe/initiator"
	"clade/cluster/core/volref"
	"clade/cluster/refusal"
	"clade/cmd/clade/internal/cli"
)

// diagnoseMax is how long a failed command waits for the volume's answer about the cause.
const diagnoseMax = time.Second

// diagnose is explain for errors that have several possible causes. It asks the volume which one
// applies.
func diagnose(c *initiator.Client, err error) error {
	if _, explained := errors.AsType[*refusal.Failure](err); explained || err == nil {
		return err
	}
	ctx, cancel := context.WithTimeout(context.Background(), diagnoseMax)
	defer cancel()
	shelf, slot := c.Address()
	at := volref.Address{Shelf: shelf, Slot: slot}
	switch {
	case errors.Is(err, initiator.ErrTimeout) && c.Stats().Answers > 0:
		next := at.String() + " has stopped answering. Check the link, and on a node: clade status"
		if _, silent := c.Identify(ctx); silent == nil {
			next = at.String() + " is reachable, but its I/O waits: probably the cluster is full or overloaded, " +
				"or disks are missing. On a node: clade status"
		}
		return &refusal.Failure{Code: cli.NotFound, Err: err, Next: next}
	case errors.Is(err, initiator.ErrReserved):
		holders, silent := c.Reserve(ctx, initiator.ReserveRead)
		if silent != nil {
			break
		}
		if len(holders) == 0 || slices.Contains(holders, c.MAC()) {
			return refusal.Fail(refusal.Refused,
				"On a node, see who has access: "+refusal.Command("volume", "show", at)+
					"\nTo attach this host: clade volume attach --help",
				"%s refuses this host (%s): it is not attached, or the volume is a replica", at, cli.MACText(c.MAC()))
		}
		return &refusal.Failure{Code: refusal.Refused, Err: err,
			Next: fmt.Sprintf("It is reserved by %s. To take it over: "+
				"--set --force, as flags of clade initiator reserve", strings.Join(cli.Texts(holders, cli.MACText),
				", "))}
	}
	return explain(err)
}
