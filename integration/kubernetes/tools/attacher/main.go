// Command attacher is a stand-in for Kubernetes' external-attacher, whose releases are not Go
// modules. It publishes the volume of each VolumeAttachment, and unpublishes it on deletion. It
// accepts the flags that the chart passes, and needs no permission that the original does not.
package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"log"
	"slices"
	"time"

	"github.com/container-storage-interface/spec/lib/go/csi"
	"github.com/kubernetes-csi/csi-lib-utils/accessmodes"
	"github.com/kubernetes-csi/csi-lib-utils/connection"
	"github.com/kubernetes-csi/csi-lib-utils/leaderelection"
	core "k8s.io/api/core/v1"
	storage "k8s.io/api/storage/v1"
	meta "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/types"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/rest"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/util/workqueue"
)

// The defaults of the original, so that timings are comparable.
const workers, requestsPerSecond, requestBurst = 10, 5, 10

var (
	address  = flag.String("csi-address", "", "the plugin's socket")
	timeout  = flag.Duration("timeout", 15*time.Second, "of one attempt")
	retryMax = flag.Duration("retry-interval-max", 5*time.Minute, "between attempts")
	_        = flag.Bool("leader-election", true, "always on")
)

type object = map[string]any

type attacher struct {
	api    kubernetes.Interface
	cache  informers.SharedInformerFactory
	plugin csi.ControllerClient
}

func must[T any](v T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return v
}

func main() {
	flag.Parse()
	config := must(rest.InClusterConfig())
	config.QPS, config.Burst = requestsPerSecond, requestBurst
	api := must(kubernetes.NewForConfig(config))
	a := &attacher{api: api, cache: informers.NewSharedInformerFactory(api, 0),
		plugin: csi.NewControllerClient(must(connection.Connect(context.Background(), *address, nil)))}
	log.Fatal(leaderelection.NewLeaderElection(must(kubernetes.NewForConfig(config)), "attacher", a.run).Run())
}

func (a *attacher) run(ctx context.Context) {
	queue := workqueue.NewTypedRateLimitingQueue(
		workqueue.NewTypedItemExponentialFailureRateLimiter[string](time.Second, *retryMax))
	attachments := a.cache.Storage().V1().VolumeAttachments()
	must(attachments.Informer().AddEventHandler(cache.ResourceEventHandlerFuncs{
		AddFunc:    func(v any) { queue.Add(v.(*storage.VolumeAttachment).Name) },
		UpdateFunc: func(_, v any) { queue.Add(v.(*storage.VolumeAttachment).Name) },
	}))
	a.cache.Core().V1().PersistentVolumes().Informer()
	a.cache.Storage().V1().CSINodes().Informer()
	a.cache.Start(ctx.Done())
	a.cache.WaitForCacheSync(ctx.Done())
	for range workers {
		go func() {
			for {
				name, _ := queue.Get()
				if va, err := attachments.Lister().Get(name); err != nil { // it is gone
					queue.Forget(name)
				} else if err := a.reconcile(ctx, va); err != nil {
					log.Printf("%s: %v", name, err)
					queue.AddRateLimited(name)
				}
				queue.Done(name)
			}
		}()
	}
	<-ctx.Done()
}

func (a *attacher) reconcile(ctx context.Context, va *storage.VolumeAttachment) error {
	deleted := va.DeletionTimestamp != nil
	if !deleted && va.Status.Attached {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, *timeout)
	defer cancel()
	patch := func(change object, subresource ...string) error {
		_, err := a.api.StorageV1().VolumeAttachments().Patch(ctx, va.Name, types.MergePatchType,
			must(json.Marshal(change)), meta.PatchOptions{}, subresource...)
		return err
	}
	// The annotation outlives the PersistentVolume, which the original protects with a finalizer.
	const volumeKey = "clade.test/volume"
	node, err := a.nodeID(va)
	if err != nil {
		return err
	}
	if deleted {
		request := &csi.ControllerUnpublishVolumeRequest{VolumeId: va.Annotations[volumeKey], NodeId: node}
		if _, err := a.plugin.ControllerUnpublishVolume(ctx, request); err != nil {
			return err
		}
		return patch(object{"metadata": object{"finalizers": nil}})
	}
	pv, err := a.cache.Core().V1().PersistentVolumes().Lister().Get(*va.Spec.Source.PersistentVolumeName)
	if err != nil {
		return err
	}
	if len(va.Finalizers) == 0 { // the change queues the attachment again
		return patch(object{"metadata": object{"finalizers": []string{"clade.test/attacher"},
			"annotations": object{volumeKey: pv.Spec.CSI.VolumeHandle}}})
	}
	capability, err := capabilityOf(&pv.Spec)
	if err != nil {
		return err
	}
	published, err := a.plugin.ControllerPublishVolume(ctx, &csi.ControllerPublishVolumeRequest{NodeId: node,
		VolumeId: pv.Spec.CSI.VolumeHandle, VolumeContext: pv.Spec.CSI.VolumeAttributes, VolumeCapability: capability})
	if err != nil {
		return err
	}
	return patch(object{"status": object{"attached": true, "attachmentMetadata": published.PublishContext}}, "status")
}

// nodeID returns the id under which the attachment's node is registered now.
func (a *attacher) nodeID(va *storage.VolumeAttachment) (string, error) {
	node, err := a.cache.Storage().V1().CSINodes().Lister().Get(va.Spec.NodeName)
	if err != nil {
		return "", err
	}
	i := slices.IndexFunc(node.Spec.Drivers, func(d storage.CSINodeDriver) bool { return d.Name == va.Spec.Attacher })
	if i < 0 {
		return "", fmt.Errorf("%s is not registered on %s", va.Spec.Attacher, node.Name)
	}
	return node.Spec.Drivers[i].NodeID, nil
}

func capabilityOf(pv *core.PersistentVolumeSpec) (*csi.VolumeCapability, error) {
	mode, err := accessmodes.ToCSIAccessMode(pv.AccessModes, true)
	c := &csi.VolumeCapability{AccessMode: &csi.VolumeCapability_AccessMode{Mode: mode}}
	if *pv.VolumeMode == core.PersistentVolumeBlock {
		c.AccessType = &csi.VolumeCapability_Block{Block: &csi.VolumeCapability_BlockVolume{}}
	} else {
		c.AccessType = &csi.VolumeCapability_Mount{
			Mount: &csi.VolumeCapability_MountVolume{FsType: pv.CSI.FSType, MountFlags: pv.MountOptions}}
	}
	return c, err
}
