{{- if or .Values.api .Values.interface }}
apiVersion: v1
kind: ConfigMap
metadata:
  name: clade
  namespace: {{ .Release.Namespace }}
data:
  {{- include "clade.config" . | nindent 2 }}
{{- end }}
