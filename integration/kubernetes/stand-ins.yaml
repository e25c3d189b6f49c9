# The chart's values that every test cluster needs: the images of images.sh, and the path of host.sh.
image: {repository: clade.test/clade-csi, tag: test}
kubeletDir: /var/lib/clade-kubelet
sidecars:
  provisioner: clade.test/csi-provisioner:test
  attacher: clade.test/csi-attacher:test
  resizer: clade.test/csi-resizer:test
  snapshotter: clade.test/csi-snapshotter:test
  registrar: clade.test/csi-node-driver-registrar:test
