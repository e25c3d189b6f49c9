{{- define "clade.image" -}}
{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{/* The fields that the plugin's containers have in common. */}}
{{- define "clade.container" -}}
image: {{ include "clade.image" . }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
{{- if .Values.machines }}
terminationMessagePolicy: FallbackToLogsOnError
{{- end }}
{{- if not .Values.disableLivenessProbe }}
livenessProbe:
  exec:
    command: [clade, csi, ping, "unix:///csi/csi.sock"]
  initialDelaySeconds: 30
  periodSeconds: 30
  timeoutSeconds: 15
{{- end }}
{{- end }}

{{/* Empty unless the transport is NVMe/TCP. */}}
{{- define "clade.nvme" -}}
{{- if or .Values.machines (eq (lower .Values.transport) "nvme") }}true{{ end }}
{{- end }}

{{/* The Secret from which the hosts' keys are derived. Empty if hosts do not authenticate. */}}
{{- define "clade.nvmeSecret" -}}
{{- if (.Values.nvme).secret }}{{ .Values.nvme.secret }}
{{- else if and .Values.machines (not (.Values.nvme).from) }}clade-nvme{{ end }}
{{- end }}

{{/* Where a pod runs. The argument is a list: the values, and those of the pod. */}}
{{- define "clade.scheduling" -}}
{{- $pod := index . 1 -}}
imagePullSecrets: {{ toJson (index . 0).imagePullSecrets }}
nodeSelector: {{ toJson $pod.nodeSelector }}
tolerations: {{ toJson $pod.tolerations }}
{{- end }}

{{/* The data of the ConfigMap. Pods carry its checksum, so a change restarts them. */}}
{{- define "clade.config" -}}
api: {{ join "," .Values.api | default (include "clade.addresses" (list .Values.machines "https://%s:7772")) | quote }}
interface: {{ join "," .Values.interface | quote }}
{{- end }}

{{/* The version of the group snapshot API. Newer CRDs still serve v1beta1, but drop its list of members. */}}
{{- define "clade.groupVersion" -}}
{{- $newest := "v1" }}
{{- range list "v1beta1" "v1beta2" "v1" }}
{{- if $.Capabilities.APIVersions.Has (print "groupsnapshot.storage.k8s.io/" .) }}{{ $newest = . }}{{ end }}
{{- end }}
{{- .Values.groupSnapshots.apiVersion | default $newest }}
{{- end }}

{{/* Each release of the snapshotter uses exactly one version of that API. */}}
{{- define "clade.snapshotter" -}}
{{- $version := ternary (include "clade.groupVersion" .) "v1beta1" .Values.groupSnapshots.enabled }}
{{- $tag := get (dict "v1beta1" "v8.3.0" "v1beta2" "v8.4.0" "v1" "v8.6.0") $version }}
{{- $image := .Values.sidecars.snapshotter | default (print "registry.k8s.io/sig-storage/csi-snapshotter:" $tag) }}
{{- if and (ne $version "v1beta1") (regexMatch ":v8\\.[0-3]\\." $image) }}
{{- fail (printf "sidecars.snapshotter: %s cannot take group snapshots of version %s: use %s, or --set sidecars.snapshotter=" $image $version $tag) }}
{{- end }}
{{- $image }}
{{- end }}

{{/* Empty if the chart is rendered without a cluster, as by Argo CD or 'helm template'. */}}
{{- define "clade.online" -}}
{{- if lookup "v1" "Namespace" "" "kube-system" }}true{{ end }}
{{- end }}

{{/*
The head of a Job that must succeed before anything changes. The argument is a list: the context, and
a name. Jobs are immutable, so 'kubectl apply' needs a new name for new values.
*/}}
{{- define "clade.checkJob" -}}
{{- $top := first . -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ last . }}-{{ list $top.Chart.Version $top.Values | toJson | sha256sum | trunc 8 }}
  namespace: {{ $top.Release.Namespace }}
  labels: {app: clade-preflight}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  ttlSecondsAfterFinished: 3600
  template:
    metadata:
      labels: {app: clade-preflight}
    spec:
      restartPolicy: Never
      enableServiceLinks: false
{{- end }}
