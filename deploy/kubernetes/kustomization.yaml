# kubectl apply --server-side -k deploy/kubernetes
# Three voters on three machines. Choose the components, the number of nodes and the image here.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources:
  - base
components:
  # - loggers       # Loggers, which record the log without a vote
  # - diskstorage   # DiskStorage instead of Kvstore
  # - kafka         # Kafka's protocol; with keys it needs tls
  # - history       # readers that begin at the start also get trimmed messages; it needs loggers
  # - logfolder     # each replica also writes every command to a log of the application, before it answers
  # - one-machine   # all pods may run on one machine: kind, minikube
  # - tls           # HTTPS, which Prometheus and other callers with a token need
  # The last one, for it changes what stands before. Make the keys as deploy/kubernetes/keys says, or take insecure instead.
  - keys
replicas:
  # Change the number here, not with kubectl scale. Before you lower it, remove the members: docs/kubernetes.md.
  - name: chorus
    count: 3
images:
  - name: chorus
    newName: chorus
    newTag: 0.13.0
