// Package suite is Kubernetes' external storage suite, without the rest of its end-to-end tests.
package suite

import (
	"flag"
	"testing"

	"github.com/onsi/ginkgo/v2"
	"github.com/onsi/gomega"
	"k8s.io/kubernetes/test/e2e/framework"
	"k8s.io/kubernetes/test/e2e/framework/config"
	_ "k8s.io/kubernetes/test/e2e/framework/debug/init" // prints a failed spec's events
	_ "k8s.io/kubernetes/test/e2e/storage/external"     // its flag -storage.testdriver defines the specs
)

func TestMain(m *testing.M) {
	framework.RegisterCommonFlags(flag.CommandLine)
	framework.RegisterClusterFlags(flag.CommandLine)
	config.CopyFlags(config.Flags, flag.CommandLine)
	flag.Parse()
	framework.AfterReadingAllFlags(&framework.TestContext)
	m.Run()
}

func TestStorage(t *testing.T) {
	gomega.RegisterFailHandler(framework.Fail)
	specs, reporter := framework.CreateGinkgoConfig()
	ginkgo.RunSpecs(t, "external storage", specs, reporter)
}
