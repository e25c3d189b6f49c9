package nvme

import "errors"

// Exchange sends a command with its data, and returns the result and the target's data. A status
// other than Success is its error.
type Exchange func(Command, []byte) (result uint64, data []byte, err error)

// ErrAuthentication reports that the target has not accepted the host's key.
var ErrAuthentication = errors.New("nvme: the host's key is missing or wrong")

// Login is the host's side of connecting a queue. It returns the controller's id.
func Login(exchange Exchange, x Connect, key Key) (uint16, error) {
	result, _, err := exchange(x.Command())
	if err == nil && result&ConnectAuthenticate != 0 {
		err = Authenticate(exchange, x, key)
	}
	return uint16(result), err
}

// Authenticate is the part of Login that follows Connect.
func Authenticate(exchange Exchange, x Connect, key Key) error {
	answer, err := exchange.authMessage(Negotiate(x.Queue))
	if err != nil {
		return err
	}
	challenge, err := ParseChallenge(answer)
	if err != nil || key.IsZero() {
		return ErrAuthentication
	}
	answer, err = exchange.authMessage(challenge.Reply(key, x.Host, x.Subsystem))
	if err == nil && !authenticated(answer) {
		return ErrAuthentication
	}
	return err
}

func (exchange Exchange) authMessage(message []byte) (answer []byte, err error) {
	if _, _, err = exchange(NewAuth(FabricsAuthSend, len(message)), message); err != nil {
		return nil, err
	}
	_, answer, err = exchange(NewAuth(FabricsAuthReceive, AuthBytesMax), nil)
	return answer, err
}
