# Connections are encrypted, and only trusted CURVE keys may connect. Make the keys and put them into two Secrets first:
#
#   Client access new server
#   Client access new chorus-0,chorus-1,chorus-2 -role member
#   Client access new chorus-logger-0 -role observer
#   Client access new client -role client
#   kubectl create secret generic chorus-keys --from-file=keys
#   kubectl create secret generic chorus-trusted --from-file=keys/trusted
#
# A Secret has no folders, so the folder trusted is a Secret of its own. All pods of a StatefulSet mount the same Secrets, so an
# init container copies the cluster's key and the pod's own out of chorus-keys, and the server sees no other.
apiVersion: kustomize.config.k8s.io/v1alpha1
kind: Component
patches:
  - target:
      kind: StatefulSet
    patch: |-
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: CHORUS_KEYRING, value: /keys}
      # For Client in this container.
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: CHORUS_AS, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
      # HTTP needs a token, except for the probes. Other pods can send one only with the component tls.
      - op: add
        path: /spec/template/spec/containers/0/env/-
        value: {name: CHORUS_AUTH, value: "true"}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: keys, mountPath: /keys, readOnly: true}
      - op: add
        path: /spec/template/spec/containers/0/volumeMounts/-
        value: {name: trusted, mountPath: /keys/trusted, readOnly: true}
      - op: add
        path: /spec/template/spec/initContainers
        value:
          - name: keys
            image: chorus
            command: [sh, -c, 'mkdir -p /keys/trusted && cp -f /all-keys/server*.key /all-keys/server.key_secret "/all-keys/$POD.key_secret" /keys']
            env:
              - {name: POD, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            resources:
              requests: {cpu: 10m, memory: 32Mi}
              limits: {memory: 32Mi}
            securityContext:
              allowPrivilegeEscalation: false
              readOnlyRootFilesystem: true
              capabilities:
                drop: [ALL]
            volumeMounts:
              - {name: all-keys, mountPath: /all-keys, readOnly: true}
              - {name: keys, mountPath: /keys}
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: keys, emptyDir: {medium: Memory}}
      # 288 is mode 0440: the group of the pod may read.
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: all-keys, secret: {secretName: chorus-keys, defaultMode: 288}}
      - op: add
        path: /spec/template/spec/volumes/-
        value: {name: trusted, secret: {secretName: chorus-trusted, defaultMode: 288}}
