"""Runs aiosmtpd with a login. Arguments: port, starttls or tls or none, certificate, key, maildir."""
import ssl
import sys

from aiosmtpd.controller import Controller
from aiosmtpd.handlers import Mailbox
from aiosmtpd.smtp import AuthResult

port, mode, certificate, key, maildir = sys.argv[1:]
context = ssl.create_default_context(ssl.Purpose.CLIENT_AUTH)
context.load_cert_chain(certificate, key)


def authenticate(server, session, envelope, mechanism, data):
    return AuthResult(success=(data.login, data.password) == (b"clade", b"s3cret pw"), handled=False)


encryption = {
    "starttls": {"tls_context": context, "require_starttls": True},
    "tls": {"ssl_context": context, "auth_require_tls": False},  # it only counts STARTTLS
    "none": {"auth_require_tls": False},
}[mode]
Controller(Mailbox(maildir), hostname="127.0.0.1", port=int(port), ready_timeout=60,
           authenticator=authenticate, auth_required=True, **encryption).start()
print("ready", flush=True)
sys.stdin.read()
