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
exec clade join --serve --peers '{{ include "clade.addresses" (list .Values.machines "%s:7770") }}' \
  --node "$NODE_NAME" --machine "$NODE_NAME" --cluster '{{ .Values.storage.clusterName }}' \
  --secret-file /etc/clade-join/secret --admin-token-file /etc/clade/token \
  --san none --admin-metrics :7773 --stop-wait 1h{{ if not .Values.storage.physical }} --strict{{ end }} "$@"
{{- end }}
{{- end }}
