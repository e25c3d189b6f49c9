{{/* A machine's address, ready for a port. */}}
{{- define "clade.host" -}}
{{ ternary (printf "[%s]" .address) .address (contains ":" .address) }}
{{- end }}

{{/* The machines' addresses, with commas. The argument is a list: the machines, and a format. */}}
{{- define "clade.addresses" -}}
{{- $all := list }}
{{- range first . }}{{ $all = append $all (printf (last $) (include "clade.host" .)) }}{{ end }}
{{- join "," $all }}
{{- end }}

{{/* Where hosts connect. Witnesses do not listen. */}}
{{- define "clade.nvmeNodes" -}}
{{- $serving := dict }}
{{- range $name, $machine := .Values.machines }}
{{- if not .witness }}{{ $_ := set $serving $name $machine }}{{ end }}
{{- end }}
{{- include "clade.addresses" (list $serving "%s:4420") }}
{{- end }}

{{/* All pods share one template, so this script selects the settings of the pod's machine. */}}
{{- define "clade.nodeScript" -}}
case "$NODE_NAME" in
{{- range $name, $_ := .Values.machines }}
{{- $host := include "clade.host" . }}
'{{ $name }}') set -- --advertise '{{ $host }}:7770' --admin-https '{{ $host }}:7772'
  {{- if .witness }} --witness{{ else }} --nvme '{{ $host }}:4420'{{ end }}
  {{- range .disks }} --disk '{{ . }}'{{ end }}
  {{- with .diskSize }} --disk-size '{{ . }}'{{ end }}
  {{- with .rack }} --rack '{{ . }}'{{ end }}
  {{- with .replaceID }} --replace-id {{ int . }}{{ end }} ;;
{{- end }}
*) echo "$NODE_NAME is not one of the chart's machines" >&2; exit 2 ;;
esac
{{- if .Values.storage.maintenance }}
echo "this node is stopped, because storage.maintenance is set"
trap 'exit 0' TERM
sleep infinity & wait
{{- else }}
{{ if not (include "clade.noCreate" .) }}[ ! -e /etc/clade-created/created ] || {{ end -}}
clade join --no-create --help 2>&1 | grep -q 'unknown flag' || set -- --no-create "$@" # older images lack it
exec clade join --serve --peers '{{ include "clade.addresses" (list .Values.machines "%s:7770") }}' \
  --node "$NODE_NAME" --machine "$NODE_NAME" --cluster '{{ .Values.storage.clusterName }}' \
  --secret-file /etc/clade-join/secret --admin-token-file /etc/clade/token \
  --san none --admin-metrics :7773 --stop-wait 1h "$@"
{{- end }}
{{- end }}

{{/* Not empty if the nodes must not create a cluster, even without the ConfigMap clade-created. */}}
{{- define "clade.noCreate" -}}
{{- $running := lookup "apps/v1" "Deployment" .Release.Namespace "nodes" }}
{{- $forbidden := dig "spec" "template" dict $running | toJson | contains "\\nclade join --no-create" }}
{{- if or .Values.storage.noCreate $forbidden }}true{{ end }}
{{- end }}

{{/* The Secrets that have their default names, each with its key, as JSON. */}}
{{- define "clade.generatedSecrets" -}}
{{- $all := dict }}
{{- if .Values.machines }}
{{- if eq .Values.storage.joinSecret "clade-join" }}{{ $_ := set $all "clade-join" "secret" }}{{ end }}
{{- if eq .Values.tokenSecret "clade" }}{{ $_ := set $all "clade" "token" }}{{ end }}
{{- if eq (include "clade.nvmeSecret" .) "clade-nvme" }}{{ $_ := set $all "clade-nvme" "secret" }}{{ end }}
{{- end }}
{{- toJson $all }}
{{- end }}

{{/* Schedules a pod on a storage machine. */}}
{{- define "clade.onMachines" -}}
affinity:
  nodeAffinity:
    requiredDuringSchedulingIgnoredDuringExecution:
      nodeSelectorTerms:
        {{- range $name, $_ := .Values.machines }}
        - matchFields: [{key: metadata.name, operator: In, values: [{{ quote $name }}]}]
        {{- end }}
# Not the cordon: a drained machine's node stays down. Not not-ready:NoSchedule either: a kubelet
# that is shutting down rejects each new pod, and the Deployment would create them in a loop.
tolerations:
  - {operator: Exists, effect: NoExecute}
  - {operator: Exists, key: node-role.kubernetes.io/control-plane}
  {{- range list "disk-pressure" "memory-pressure" "pid-pressure" "network-unavailable" }}
  - {operator: Exists, key: node.kubernetes.io/{{ . }} }
  {{- end }}
  {{- range .Values.storage.tolerations }}
  - {{ toJson . }}
  {{- end }}
{{- end }}
