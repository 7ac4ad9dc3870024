# A three-member cluster. Create the secret and set the image first; see docs/guides/containers.md#kubernetes.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
resources: [holdfast.yaml]
images:
  - name: holdfast
    newName: holdfast # the repository to which you pushed the image
    newTag: latest
