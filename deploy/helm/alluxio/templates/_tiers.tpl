{{/* The directories of a worker's cache. */}}

{{/* Bytes of a size; takes the size and the factor of "K": 1024 in properties, 1000 in Kubernetes. "Ki" is 1024. */}}
{{- define "alluxio.bytes" -}}
{{- $size := index . 0 -}}
{{- if kindIs "string" $size -}}
{{- $text := upper (trim $size) -}}
{{- $number := regexFind "^[0-9.]+" $text -}}
{{- $unit := trimPrefix $number $text -}}
{{- $factor := ternary 1024 (index . 1) (contains "I" $unit) -}}
{{- $bytes := float64 $number -}}
{{- range until (get (dict "K" 1 "M" 2 "G" 3 "T" 4 "P" 5) (trunc 1 $unit) | default 0) -}}
{{- $bytes = mulf $bytes $factor -}}
{{- end -}}
{{ int64 $bytes }}
{{- else -}}
{{ int64 $size }}
{{- end -}}
{{- end }}

{{/*
All directories as a JSON list. A volume is a tenth larger than its quota, since files take whole pages.
If a list is shorter than the paths, its last value applies to the rest.
*/}}
{{- define "alluxio.directories" -}}
{{- $found := list -}}
{{- range $level, $tier := .Values.tieredstore.levels -}}
{{- $quotas := splitList "," (ternary (toString $tier.quota) (toString (int64 $tier.quota)) (kindIs "string" $tier.quota)) -}}
{{- $media := splitList "," $tier.mediumtype -}}
{{- range $number, $path := splitList "," $tier.path -}}
{{- $quota := include "alluxio.bytes" (list (index $quotas (min $number (sub (len $quotas) 1))) 1024) -}}
{{- $medium := index $media (min $number (sub (len $media) 1)) -}}
{{- $found = append $found (dict "name" (printf "tier%d-%d" $level $number) "level" $level "tier" $tier "path" $path "medium" $medium "quota" $quota "volumeMi" (add1 (div (mul $quota 11) 10485760))) -}}
{{- end -}}
{{- end -}}
{{ toJson $found }}
{{- end }}

{{- define "alluxio.workerClaims" -}}
{{- range include "alluxio.directories" . | fromJsonArray }}
{{- if eq .tier.type "persistentVolumeClaim" }}
- metadata:
    name: {{ .name }}
  spec:
    accessModes: [ReadWriteOnce]
    {{- with .tier.storageClass }}
    storageClassName: {{ quote . }}
    {{- end }}
    resources:
      requests:
        storage: {{ .tier.size | default (printf "%dMi" (int64 .volumeMi)) | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/* The MiB of a worker's directories that count as its container's memory. */}}
{{- define "alluxio.memoryTiersMi" -}}
{{- $sum := 0 -}}
{{- range include "alluxio.directories" . | fromJsonArray -}}
{{- if and (eq .medium "MEM") (ne .tier.type "persistentVolumeClaim") }}{{ $sum = add $sum .volumeMi }}{{ end -}}
{{- end -}}
{{ $sum }}
{{- end }}

{{/*
The MiB of a worker whose buffers are all full, by docs/operate/sizing.md: 704 for uploads, prefetched files and first
reads, and for each process 100 and its three pools. TLS can double the pool of responses.
*/}}
{{- define "alluxio.workerPeakMi" -}}
{{- $given := include "alluxio.givenProperties" (list . "worker") | fromJson -}}
{{- $limit := include "alluxio.bytes" (list .Values.worker.resources.limits.memory 1000) -}}
{{- $processes := get $given "alluxio.worker.serving.processes" | int | default (min 16 (max 4 (div $limit 4294967296))) -}}
{{- $pool := include "alluxio.bytes" (list (get $given "alluxio.network.buffer.pool.size" | default "128MB") 1024) -}}
{{- $pools := ternary 3 4 (empty (include "alluxio.hasTls" (list . "worker"))) -}}
{{ add (include "alluxio.memoryTiersMi" .) 704 (mul $processes (add 100 (mul $pools (div $pool 1048576)))) }}
{{- end }}
