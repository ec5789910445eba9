// Next prerenders this page during the build.

export default function Page() {
  const { API_TOKEN, ABSENT, EDITED } = process.env;
  return <p>{`${API_TOKEN} ${ABSENT} ${EDITED}`}</p>;
}
