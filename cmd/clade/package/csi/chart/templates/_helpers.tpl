{{/* The fields that the plugin's containers have in common. */}}
{{- define "clade.container" -}}
image: {{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
imagePullPolicy: {{ .Values.image.pullPolicy }}
livenessProbe:
  exec:
    command: [clade, csi, ping, "unix:///csi/csi.sock"]
  initialDelaySeconds: 30
  periodSeconds: 30
  timeoutSeconds: 15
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
api: {{ join "," .Values.api | quote }}
interface: {{ join "," .Values.interface | quote }}
{{- end }}
