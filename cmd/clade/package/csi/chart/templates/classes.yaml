{{- range .Values.storageClasses }}
---
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata:
  name: {{ .name }}
  {{- if .default }}
  annotations:
    storageclass.kubernetes.io/is-default-class: "true"
  {{- end }}
provisioner: {{ $.Values.driverName }}
allowVolumeExpansion: true
reclaimPolicy: {{ .reclaimPolicy | default "Delete" }}
volumeBindingMode: {{ .volumeBindingMode | default "Immediate" }}
{{- $name := .name }}
{{- with .parameters }}
parameters:
  {{- if and (or .replicateTo $.Values.machines) (not .className) }}
  className: {{ quote $name }}
  {{- end }}
  {{- range $key, $value := . }}
  {{ $key }}: {{ quote $value }}
  {{- end }}
{{- end }}
{{- end }}
{{- $served := .Capabilities.APIVersions }}
{{- $crds := or ($served.Has "snapshot.storage.k8s.io/v1") ($served.Has "snapshot.storage.k8s.io/v1/VolumeSnapshotClass") }}
{{- if and .Values.volumeSnapshotClass.create $crds }}
---
# Kubernetes rejects this class, and nothing else, if the snapshot CRDs are not installed.
apiVersion: snapshot.storage.k8s.io/v1
kind: VolumeSnapshotClass
metadata:
  name: {{ .Values.volumeSnapshotClass.name }}
driver: {{ .Values.driverName }}
deletionPolicy: {{ .Values.volumeSnapshotClass.deletionPolicy }}
{{- end }}
{{- if .Values.groupSnapshots.enabled }}
---
apiVersion: groupsnapshot.storage.k8s.io/{{ include "clade.groupVersion" . }}
kind: VolumeGroupSnapshotClass
metadata:
  name: {{ .Values.groupSnapshots.className }}
driver: {{ .Values.driverName }}
deletionPolicy: {{ .Values.groupSnapshots.deletionPolicy }}
{{- end }}
