{{- /*
A Secret is generated if it has its default name and does not exist. It is a hook, because Helm
neither deletes nor rolls back those: the nodes would reject a value that was replaced.
*/}}
{{- if .Values.machines }}
{{- range list
  (dict "name" .Values.storage.joinSecret "default" "clade-join" "key" "secret")
  (dict "name" .Values.tokenSecret "default" "clade" "key" "token")
  (dict "name" (include "clade.nvmeSecret" .) "default" "clade-nvme" "key" "secret") }}
{{- if and (eq .name .default) (not (lookup "v1" "Secret" $.Release.Namespace .name)) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ .name }}
  namespace: {{ $.Release.Namespace }}
  annotations:
    helm.sh/hook: pre-install,pre-upgrade
    helm.sh/resource-policy: keep
data:
  {{ .key }}: {{ randAlphaNum 44 | b64enc }}
{{- end }}
{{- end }}
{{- end }}
