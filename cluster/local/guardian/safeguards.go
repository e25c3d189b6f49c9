package guardian

// Safeguard is a protection that a node needs if its machine also uses volumes.
type Safeguard struct {
	Name    string
	Missing string // what status says about a node without it
}

const (
	memoryRisk   = ", so I/O can stall when memory is low"
	shutdownRisk = ", so a shutdown without a drain can lose cached writes"
)

// The safeguards that a node checks.
var (
	LockedMemory     = Safeguard{"locked-memory", "its memory is not locked (CAP_IPC_LOCK)" + memoryRisk}
	IOFlusher        = Safeguard{"io-flusher", "it is not an I/O flusher (CAP_SYS_RESOURCE, Linux 5.6)" + memoryRisk}
	OOMScore         = Safeguard{"oom-score", "it is not protected from the OOM killer" + memoryRisk}
	ShutdownSignal   = Safeguard{"shutdown-signal", "systemd-logind does not answer" + shutdownRisk}
	GracefulShutdown = Safeguard{"graceful-shutdown", "the kubelet's graceful shutdown is off" + shutdownRisk}
	ShutdownDelay    = Safeguard{"shutdown-delay", "the kubelet's graceful shutdown is off, and logind's " +
		"InhibitDelayMaxSec is too low for it (unattended-upgrades sets 30 s)" + shutdownRisk}
)

// Safeguards lists what both the systemd units and the Helm chart must provide.
var Safeguards = []Safeguard{LockedMemory, IOFlusher, OOMScore, ShutdownSignal, GracefulShutdown, ShutdownDelay}
