from django.contrib.auth.views import LogoutView
from django.urls import path

from . import views

urlpatterns = [
    path("", views.show_catalogue, name="catalogue"),
    path("cart", views.show_cart, name="cart"),
    path("cart/add/<slug:product>", views.add_to_cart, name="add_to_cart"),
    path("checkout", views.place_order, name="checkout"),
    path("orders", views.show_orders, name="orders"),
    path("items/<int:item_id>/refund", views.refund_item, name="refund"),
    path("sign-up", views.sign_up, name="sign_up"),
    path("sign-in", views.SignInView.as_view(), name="sign_in"),
    path("sign-out", LogoutView.as_view(), name="sign_out"),
]
