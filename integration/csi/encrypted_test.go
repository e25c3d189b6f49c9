package csi

import (
	"strings"

	spec "github.com/container-storage-interface/spec/lib/go/csi"
	"google.golang.org/grpc/codes"
)

const passphrase = "-a 'passphrase'\nof two lines\n"

func (s *site) encrypted(name, fs string) *volume {
	v := s.volume(name, fs, oneNode)
	v.parameters = map[string]string{"encrypted": "true", "thin": "true"}
	v.secrets = map[string]string{"passphrase": passphrase}
	return v
}

func (v *volume) withSecrets(secrets map[string]string) *volume {
	w := *v
	w.secrets = secrets
	return &w
}

func sourceOf(snapshot *spec.Snapshot) *spec.VolumeContentSource {
	return &spec.VolumeContentSource{Type: &spec.VolumeContentSource_Snapshot{
		Snapshot: &spec.VolumeContentSource_SnapshotSource{SnapshotId: snapshot.GetSnapshotId()}}}
}

// hasHeaderBeside checks that the LUKS header takes nothing from the claim.
func (v *volume) hasHeaderBeside(size int64) {
	v.t.Helper()
	if total := int64(v.status(v.id).SizeBytes); v.size != size || total != size+16*mib {
		v.t.Fatalf("%s offers %d of its %d bytes, want %d", v.name, v.size, total, size)
	}
}

// encryptedVolumes checks the rules that need no device mapper. See also TestEncryption.
func encryptedVolumes(s *site, one, _ *host) {
	v, plain := s.encrypted("secret", "block"), s.volume("public", "block", oneNode)
	s.patiently(v.create)
	s.patiently(v.create)
	s.patiently(plain.create)
	v.hasHeaderBeside(16 * mib)
	s.patiently(func() error { return v.grow(24 * mib) })
	v.hasHeaderBeside(24 * mib)
	refused(s.t, s.volume("secret", "block", oneNode).create(), codes.AlreadyExists, "encrypted=true")
	refused(s.t, s.encrypted("public", "block").create(), codes.AlreadyExists, "encrypted=false")
	shared := *v
	shared.capability = capability("block", manyNodes)
	refused(s.t, shared.create(), codes.InvalidArgument, "for one node")
	refused(s.t, shared.attach(one), codes.InvalidArgument, "for one node")

	var snapshot *spec.Snapshot
	s.patiently(func() (err error) { snapshot, err = v.snapshot("secret"); return err })
	listed, err := s.api().ListSnapshots(within(s.t), &spec.ListSnapshotsRequest{SourceVolumeId: v.id})
	must(s.t, err)
	if snapshot.GetSizeBytes() != v.size || snapshot.GetSourceVolumeId() != v.id || len(listed.GetEntries()) != 1 {
		s.t.Fatalf("the snapshot of %s is %v, and listed as %v", v.id, snapshot, listed)
	}
	clone, exposed := s.encrypted("secret2", "block"), s.volume("public2", "block", oneNode)
	clone.source, exposed.source = plain.asSource(), sourceOf(snapshot)
	refused(s.t, clone.create(), codes.InvalidArgument, "has encrypted=false")
	refused(s.t, exposed.create(), codes.InvalidArgument, "has encrypted=true")
	clone.source, clone.parameters["clone"] = sourceOf(snapshot), "linked"
	s.patiently(clone.create)
	clone.hasHeaderBeside(24 * mib)

	static := *v
	static.id = strings.TrimPrefix(v.id, "luks:")
	refused(s.t, static.attach(one), codes.FailedPrecondition, v.id)
	static.id = "luks:" + plain.id
	refused(s.t, static.attach(one), codes.FailedPrecondition, "csi.encrypted=true")
	_, err = one.api().NodeStageVolume(within(s.t), &spec.NodeStageVolumeRequest{VolumeId: plain.id,
		StagingTargetPath: plain.staging(one), VolumeCapability: plain.capability, VolumeContext: v.parameters})
	refused(s.t, err, codes.InvalidArgument, static.id)

	v.on(one, v.attach)
	refused(s.t, v.withSecrets(nil).stage(one), codes.InvalidArgument, "node-stage-secret-name")
	refused(s.t, v.withSecrets(nil).publish(one), codes.InvalidArgument, "node-publish-secret-name")
	for _, secrets := range []map[string]string{{"key": "\n"}, {"a": "one", "b": "two"}} {
		refused(s.t, v.withSecrets(secrets).stage(one), codes.InvalidArgument, "missing or empty")
	}
	refused(s.t, v.remove(), codes.FailedPrecondition, "in use")
	v.take(one)
	s.patiently(clone.remove)
	s.removeSnapshot(snapshot.GetSnapshotId())
	s.patiently(v.remove)
	s.patiently(plain.remove)
}
