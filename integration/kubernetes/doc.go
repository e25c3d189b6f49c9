// Package kubernetes tests the CSI driver and its Helm chart on a real Kubernetes cluster, which
// cluster.sh starts in namespaces. Run the tests with 'make kubernetes'. They are not part of CI.
package kubernetes
