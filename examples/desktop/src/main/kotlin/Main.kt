// A desktop app that browses and edits secrets through the Secrets API. It holds no OpenBao credential.

import com.formdev.flatlaf.themes.FlatMacLightLaf
import kotlinx.coroutines.Job
import org.baokit.Client
import java.awt.Desktop
import java.io.IOException
import java.net.URI
import javax.swing.SwingUtilities

private val ISSUER = System.getenv("OIDC_ISSUER") ?: "http://127.0.0.1:8001"
private val SECRETS_API = System.getenv("SECRETS_API_URL") ?: "http://127.0.0.1:8000"
private val ROOT = Item("apps/", parent = null)

fun main() = SwingUtilities.invokeLater {
    FlatMacLightLaf.setup()
    App(Window()).showWelcome()
}

/** Signs users in and out. Each session gets its own client. */
private class App(private val window: Window) {
    fun showWelcome() {
        val signIn = window.button("Sign in") { signIn() }
        window.show(centered(label("Secrets", "h0"), label("Sign in to see your team's secrets."), signIn), signIn)
    }

    private suspend fun signIn() {
        // Sign in first: the token function runs within a call's deadline, so it can't wait for the user.
        val session = Session.signIn(ISSUER, ::showCode)
        val client = Client.viaSecretsApi(SECRETS_API, dpopSigner = session.signer, timeout = 10.0) { session.newAccessToken() }
        window.onExpired = { signOut(session, client, EXPIRED) }
        window.onClose = { signOut(session, client, "") }
        val account = row(label(session.user), window.button("Sign out") { signOut(session, client, "You are signed out.") })
        Browser(window, Secrets(client), account).showFolder(ROOT)
    }

    private fun showCode(address: URI, code: String) {
        val waiting = "Waiting for you at $address"
        val open = window.button("Open browser") {
            window.tell(waiting)
            runCatching { Desktop.getDesktop().browse(address) }.onFailure { window.warn("Can't open a browser. Go to $address") }
        }
        val back = window.button("Start over") {
            window.cancelActions()
            showWelcome()
        }
        window.show(centered(label("Confirm this code in your browser"), label(code, "h0"), row(back, open)), open)
        window.tell(waiting)
    }

    private fun signOut(session: Session, client: Client, message: String): Job {
        window.cancelActions()
        // The client holds this user's access token, so the next user must not get it.
        client.close()
        window.clearClipboard()
        window.show(centered(label("Signing out…")))
        val revocation = window.launch {
            try {
                session.signOut()
                window.tell(message)
            } catch (_: IOException) {
                window.warn("You are signed out on this computer, but your identity provider didn't confirm it.")
            } finally {
                showWelcome()
            }
        }
        window.onClose = { revocation }
        return revocation
    }
}
